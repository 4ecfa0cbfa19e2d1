//go:build linux

package lab

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/suite"
	"highlander/store"
)

// The drawn labs have these faults too, but mostly beside other faults, and with a lease that is too
// short to cover a stall.

func TestFullServerStopsNoChild(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, server ServerConfig) {
		runAlone(t, newDefaultLab(t, server, time.Second), Planned{Kind: FullServer})
	})
}

// The child is a line of a crontab, so its node's renewals compete with the writes of the jobs.
func TestSlowServerStopsNoChild(t *testing.T) {
	suite.NeedSoak(t)
	t.Parallel()
	onServers(t, func(t *testing.T, server ServerConfig) {
		l := newDefaultLab(t, server, 5*time.Second)
		exe, err := os.Executable()
		must(t, err)
		var crontab strings.Builder
		fmt.Fprintf(&crontab, "@reboot exec %s %s -ledger=%s -lock=%s\n", exe, childMode, l.path("ledger"), l.path("lock"))
		for i := range 60 {
			fmt.Fprintf(&crontab, "@every 10s true %d\n", i)
		}
		must(t, os.WriteFile(l.path("crontab"), []byte(crontab.String()), 0o600))
		for _, n := range l.Nodes {
			n.Args = []string{"cron", "--id", "lab", "--cluster", l.clusterURL(n), "--shutdown", l.cfg.Shutdown.String(), "--drain", "0s", "--file", l.path("crontab")}
		}
		runAlone(t, l, Planned{Kind: SlowServer, For: 30 * time.Second})
	})
}

// The bound is for the default time to stop. A holder repeats its login for as long as its child runs.
func TestFrozenServerGetsFewLogins(t *testing.T) {
	suite.NeedSoak(t)
	t.Parallel()
	onServers(t, func(t *testing.T, server ServerConfig) {
		server.Nodes = 1 // so that no member of etcd is left to answer
		runAlone(t, newDefaultLab(t, server, 5*time.Second), Planned{Kind: FreezeServer, For: 30 * time.Second})
	})
}

// newDefaultLab builds a lab of three nodes with the default TTL.
func newDefaultLab(t *testing.T, server ServerConfig, shutdown time.Duration) *Lab {
	return newLab(t, Config{Nodes: 3, TTL: store.DefaultTTL, Shutdown: shutdown, Server: server})
}

// runAlone carries out one fault, once all nodes have had the time to log in.
func runAlone(t *testing.T, l *Lab, f Planned) {
	f.Number, f.At = 1, meetWithin
	if record := runPlan(t, l, Plan{Bursts: []Burst{{f}}}); len(record.Logins) < len(l.Nodes) {
		t.Errorf("the lab has seen only these logins: %v", record.Logins)
	}
}
