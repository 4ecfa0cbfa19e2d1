package docker

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"highlander/internal/test/manual"
)

// services are the services of deploy/compose, each with a kind of ledger entry that the service writes.
var services = []struct{ name, kind string }{{"worker", worker}, {"cron", fastJob}}

// project is deploy/compose on several hosts.
type project struct {
	t          *testing.T
	hosts      []host
	ledgerFile string
}

// newProject follows the guide up to the first start: each host gets the files of deploy/compose,
// cluster.env, and an application's image with the tags 1 and 2.
//
// The files differ from the shipped files only by the mount of the ledger and by additional jobs.
func newProject(t *testing.T, hosts []host, clusterEnv string, moreDockerfile ...string) *project {
	root, dir := manual.Root(t), hosts[0].dir
	p := &project{t: t, hosts: hosts, ledgerFile: filepath.Join(dir, "ledger")}
	shell(t, dir, "install -m 666 /dev/null ledger")
	shell(t, ".", "cp -R testdata/app "+dir)

	// With -trimpath, the build shares its cache with the Dockerfile's test.
	build := manual.Block(t, "guides/docker.md", "CGO_ENABLED=0")
	shell(t, root, strings.Replace(build, "-o highlander", "-buildvcs=false -trimpath -o "+dir+"/highlander", 1))
	dockerfile := "FROM busybox\nCOPY app /usr/bin/\n" +
		manual.Block(t, "guides/docker.md", "COPY highlander") +
		manual.Block(t, "guides/docker.md", "RUN mkdir") +
		strings.Join(moreDockerfile, "") + "USER app\n"

	for _, h := range hosts {
		for _, name := range []string{"compose.yaml", "swarm.yaml"} {
			h.write(name, strings.Replace(readFile(t, root, "deploy/compose", name), "state:/state", "state:/state, "+p.ledgerFile+":/ledger", 1))
		}
		h.write("cron/crontab", readFile(t, root, "deploy/compose/cron/crontab")+readFile(t, "testdata/crontab"))
		h.write("cluster.env", clusterEnv)
		h.write("image/Dockerfile", dockerfile)
		h.run("chmod 600 cluster.env; cp -R ../app ../highlander cron image")
		h.run("docker build --tag registry.example/app:1 --tag registry.example/app:2 image")
	}

	t.Cleanup(func() {
		if t.Failed() {
			p.showLogs()
		}
	})
	return p
}

func (p *project) showLogs() {
	for _, h := range p.hosts {
		out, err := h.try(`docker ps --all
for name in $(docker ps --format '{{.Names}}'); do echo "== $name"; docker logs "$name" 2>&1 | grep -v -e shop/fast -e shop/paused | tail -n 25; done`)
		p.t.Logf("%s: %v\n%s", h.name, err, out)
	}
}

func (p *project) host(name string) host {
	return p.hosts[slices.IndexFunc(p.hosts, func(h host) bool { return h.name == name })]
}

// container returns a shell expression for the newest container of a service.
func container(service string) string {
	return `"$(docker ps --quiet --filter name='shop-jobs.` + service + `' | head -n 1)"`
}

// highlander returns a script that runs a subcommand in the crontab's container.
func highlander(args string) string {
	return "docker exec " + container("cron") + " highlander " + args
}

// nodes returns the nodes that status lists on a host.
func (h host) nodes() ([]string, error) {
	out, runErr := h.try(highlander("status --json")) // status also exits with an error if the work has a problem
	var status struct{ Members []struct{ Node string } }
	if err := json.Unmarshal([]byte(out), &status); err != nil {
		return nil, fmt.Errorf("status on %s: %w (%w)", h.name, err, runErr)
	}

	var nodes []string
	for _, member := range status.Members {
		nodes = append(nodes, member.Node)
	}
	return nodes, nil
}

// awaitNodes waits until status lists one node for each service on each of the given hosts. Nodes in old do not
// count. It returns all listed nodes.
func (p *project) awaitNodes(old []string, hosts ...host) (nodes []string) {
	p.t.Helper()
	for _, h := range hosts {
		await(p.t, func() (err error) {
			if nodes, err = h.nodes(); err != nil {
				return err
			}
			for _, other := range hosts {
				added := slices.DeleteFunc(slices.Clone(nodes), func(node string) bool {
					return !strings.HasPrefix(node, other.name+"#") || slices.Contains(old, node)
				})
				if len(added) != len(services) {
					return fmt.Errorf("status on %s lists the new nodes %q for %s, want %d", h.name, added, other.name, len(services))
				}
			}
			return nil
		})
	}
	return nodes
}

// settle waits until all nodes have joined and all work runs, and returns the nodes.
func (p *project) settle() []string {
	p.t.Helper()
	nodes := p.awaitNodes(nil, p.hosts...)
	p.next(worker)
	p.next(fastJob)
	return nodes
}

func (p *project) ledger() ledger {
	p.t.Helper()
	return parseLedger(p.t, readFile(p.t, p.ledgerFile))
}

// awaitEntry waits for a matching entry at or after the given position of the ledger.
func (p *project) awaitEntry(from int, kind string, matches func(entry) bool) (found entry) {
	p.t.Helper()
	await(p.t, func() error {
		entries := p.ledger()[from:].of(kind)
		i := slices.IndexFunc(entries, matches)
		if i < 0 {
			return fmt.Errorf("none of the %d new entries of %s matches", len(entries), kind)
		}
		found = entries[i]
		return nil
	})
	return found
}

func anyEntry(entry) bool { return true }

// next waits for a new entry of a kind.
func (p *project) next(kind string) entry {
	p.t.Helper()
	return p.awaitEntry(len(p.ledger()), kind, anyEntry)
}

// awaitRestart waits until status on a host lists a node that is not among the old nodes.
func (p *project) awaitRestart(h host, old []string) {
	p.t.Helper()
	await(p.t, func() error {
		nodes, err := h.nodes()
		if err == nil && !slices.ContainsFunc(nodes, func(node string) bool { return !slices.Contains(old, node) }) {
			return fmt.Errorf("status on %s lists no new node: %q", h.name, nodes)
		}
		return err
	})
}
