//go:build unix

package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/cli/target"
	"highlander/cron"
	"highlander/internal/base/nodename"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

// deployment is a real cluster whose nodes run on named hosts.
type deployment struct {
	t *testing.T

	server    serverProcess // nil in an embedded cluster
	serverURL string        // ends with the separator for another parameter

	addrs map[string]string // in an embedded cluster, of each host that was named so far
}

// onEachDeployment runs a test on an embedded cluster and on a server. Neither expires a node
// that a busy machine delays.
func onEachDeployment(t *testing.T, test func(*testing.T, *deployment)) {
	runTogether(t, map[string]func(*testing.T){
		"embedded": func(t *testing.T) { test(t, deployEmbedded(t)) },
		"redis":    func(t *testing.T) { test(t, deployOnRedis(t, "ttl=1m&")) },
	})
}

// runTogether runs subtests that wait most of the time. They count as one towards -parallel.
func runTogether(t *testing.T, tests map[string]func(*testing.T)) {
	t.Parallel()
	var running sync.WaitGroup
	for name, test := range tests {
		running.Go(func() { t.Run(name, test) })
	}
	running.Wait()
}

func deployEmbedded(t *testing.T) *deployment { return &deployment{t: t, addrs: map[string]string{}} }

// deployOnRedis starts a server. Each of the URL parameters in params ends with "&".
func deployOnRedis(t *testing.T, params string) *deployment {
	t.Helper()
	servers.Need(t, "redis-server")
	server, err := servers.StartRedis()
	must(t, err)
	t.Cleanup(func() { must(t, server.Close()) })
	return &deployment{t: t, server: server, serverURL: server.URL() + "?" + params}
}

func deployOnPostgres(t *testing.T) *deployment {
	t.Helper()
	server := startPostgres(t)
	t.Cleanup(func() { must(t, server.Close()) })
	return &deployment{t: t, server: server, serverURL: server.url + "&"}
}

// url returns the cluster URL for a host. The first host has to be up before another is named.
func (d *deployment) url(host string) string {
	if d.server != nil {
		return d.serverURL + "name=" + host
	}

	if d.addrs[host] == "" {
		d.addrs[host] = freeAddrs(d.t, 1)[0]
	}
	join := strings.Join(slices.Sorted(maps.Values(d.addrs)), ",")
	return fmt.Sprintf("gossip://%s?label=%s&name=%s&join=%s&expect=%d&%s",
		d.addrs[host], label(d.t), host, join, min(len(d.addrs), 2), longPatience)
}

// startCron starts highlander cron on a host.
func (d *deployment) startCron(host string, args ...string) *process {
	d.t.Helper()
	return start(d.t, append([]string{"cron", "--cluster", d.url(host)}, args...)...)
}

// await waits until the ids, as a host sees them, meet a condition, and returns them.
func (d *deployment) await(host, what string, condition func([]highlander.IDStatus) bool) []highlander.IDStatus {
	d.t.Helper()
	for deadline := time.Now().Add(suite.Timeout); ; time.Sleep(200 * time.Millisecond) {
		report, err := d.inspect(host)
		if err == nil && condition(report.IDs) {
			return report.IDs
		}
		if time.Now().After(deadline) {
			d.t.Fatalf("gave up waiting for %s: %+v, error %v", what, report.IDs, err)
		}
	}
}

func (d *deployment) inspect(host string) (highlander.Report, error) {
	c, err := target.Parse("--cluster", d.url(host), suite.Logger())
	must(d.t, err)
	defer c.Close()
	return c.Inspect(d.t.Context())
}

// awaitStatus is awaitOutput for status --strict on a host.
func (d *deployment) awaitStatus(host string, code int, parts ...string) string {
	d.t.Helper()
	return awaitOutput(d.t, d.statusArgs(host), code, parts...)
}

// statusArgs returns the arguments of status --strict on a host.
func (d *deployment) statusArgs(host string, flags ...string) []string {
	return append([]string{"status", "--strict", "--cluster", d.url(host)}, flags...)
}

// awaitID is await for a cluster with one id.
func (d *deployment) awaitID(host, what string, condition func(highlander.IDStatus) bool) highlander.IDStatus {
	d.t.Helper()
	return d.await(host, what, func(ids []highlander.IDStatus) bool { return len(ids) == 1 && condition(ids[0]) })[0]
}

// awaitNext waits until a host is next for the only id.
func (d *deployment) awaitNext(host string) {
	d.t.Helper()
	d.awaitID(host, host+" to be next", func(id highlander.IDStatus) bool { return nodename.Is(id.Holder.Next, host) })
}

// awaitJobs waits until there are n ids, and each is a job that meets a condition. It returns the jobs.
func (d *deployment) awaitJobs(host string, n int, what string, condition func(cron.Status) bool) (jobs []cron.Status) {
	d.t.Helper()
	d.await(host, what, func(ids []highlander.IDStatus) bool {
		jobs = nil
		for _, id := range ids {
			if job, err := cron.DecodeStatus(id.Checkpoint); err == nil && condition(job) {
				jobs = append(jobs, job)
			}
		}
		return len(ids) == n && len(jobs) == n
	})
	return jobs
}

func anyJob(cron.Status) bool { return true }

// heldBy returns how many of the ids a host holds.
func heldBy(host string, ids []highlander.IDStatus) (n int) {
	for _, id := range ids {
		if nodename.Is(id.Holder.Node, host) {
			n++
		}
	}
	return n
}
