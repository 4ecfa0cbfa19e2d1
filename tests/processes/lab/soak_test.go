//go:build linux

package lab

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/store"
)

var (
	faultsFlag = flag.Int("faults", 0, "how many faults the tests whose names end in Faults have in each mode")
	labsFlag   = flag.Int("labs", 0, "how many labs, side by side, share these faults; each has a seed of its own")
	seedFlag   = flag.Uint64("seed", suite.FirstSeed(), "seed of the first lab")
	olderFlag  = flag.String("older", "", "path of the last release's `program`, which the nodes run at every other start")

	programFlag = flag.String("program", "", "path of a highlander `program` to test instead of this checkout")
)

// Faults of all kinds, drawn at random, several at a time.
func TestFaults(t *testing.T) {
	t.Parallel()
	const faultsPerLab, labs = 21, 2 // so each lab has every kind
	t.Run("embedded", func(t *testing.T) {
		t.Parallel()
		runLabs(t, Config{}, allKinds(), labs*faultsPerLab, labs)
	})
	onServers(t, func(t *testing.T, server ServerConfig) {
		runLabs(t, Config{TTL: serverTTL, Server: server}, allKinds(), faultsPerLab, 1)
	})

	// Three of the five nodes that want the id rest.
	t.Run("crowd", func(t *testing.T) {
		t.Parallel()
		needSoakOrFaults(t)
		runLabs(t, Config{Nodes: 5, Idle: 10, TTL: crowdTTL(), Server: PostgreSQL(postgres(t))}, allKinds(), faultsPerLab, 1)
	})
}

// Outages and deploys alone. The TTL is so long that any wait for it fails the test.
func TestRoutineFaults(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, server ServerConfig) {
		kinds := slices.Concat(Outages, Deploys)
		runLabs(t, Config{TTL: time.Minute, Server: server}, kinds, len(kinds), 1)
	})
}

// Half of the faults are outages, so that some bursts have nothing else.
func TestRideOutFaults(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, server ServerConfig) {
		kinds := slices.Concat(allKinds(), slices.Repeat(Outages, 3))
		runLabs(t, Config{TTL: serverTTL, Server: server, RideOut: time.Hour}, kinds, 12, 1)
	})
}

func TestQuorumFaults(t *testing.T) {
	t.Parallel()
	runLabs(t, Config{Quorum: 2, State: true}, quorumKinds(t), 12, 1)
}

// Each host has two nodes. All six compete for one id, so any second cluster shows as a second child.
func TestSharedPortsFaults(t *testing.T) {
	t.Parallel()
	runLabs(t, Config{Neighbors: 1, Quorum: 2, State: true}, slices.Concat(quorumKinds(t), []Kind{PowerOff, PowerOff}), 8, 1)
}

// onServers runs a parallel subtest for each server. CI has only the one on PostgreSQL.
func onServers(t *testing.T, test func(*testing.T, ServerConfig)) {
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		test(t, PostgreSQL(postgres(t)))
	})
	t.Run("mysql", func(t *testing.T) {
		t.Parallel()
		needSoakOrFaults(t)
		servers.Need(t, "mariadbd")
		servers.Need(t, "mariadb")
		test(t, MariaDB())
	})
	t.Run("etcd", func(t *testing.T) {
		t.Parallel()
		needSoakOrFaults(t)
		test(t, etcdCluster(t))
	})
}

// needSoakOrFaults leaves a test to the soak check, and to the flag -faults.
func needSoakOrFaults(t *testing.T) {
	if *faultsFlag == 0 {
		suite.NeedSoak(t)
	}
}

// allKinds returns Kinds. With the flag -faults it adds Starvations, which slow down a machine that
// other tests share.
func allKinds() []Kind {
	if *faultsFlag > 0 && canThrottle() == nil {
		return slices.Concat(Kinds, Starvations)
	}
	return Kinds
}

// quorumKinds adds the faults that aim at the rules of a quorum.
func quorumKinds(t *testing.T) []Kind {
	servers.Need(t, "iptables")
	return slices.Concat(allKinds(), []Kind{Flap, Reject})
}

// possible returns the kinds of faults that a lab can have.
func possible(cfg Config, kinds []Kind) []Kind {
	return slices.DeleteFunc(slices.Clone(kinds), func(k Kind) bool {
		return (k.hitsServer() && cfg.Server.Nodes == 0) || (k == SwitchOver && cfg.Server.Promote == nil)
	})
}

// serverTTL is how long leases on a server last.
const serverTTL = 4 * time.Second

// crowdTTL is how long leases last in a crowd. Until 13 sessions are live at once, no node rests, and each
// write that times out costs PostgreSQL a login. With serverTTL, a busy machine may keep the crowd in that
// state. So it uses serverTTL only with the flag -faults, when no other tests share the machine.
func crowdTTL() time.Duration {
	if *faultsFlag > 0 {
		return serverTTL
	}
	return store.DefaultTTL
}

// runLabs deals the faults out to labs that run side by side. The flags override both numbers.
func runLabs(t *testing.T, cfg Config, kinds []Kind, faults, labs int) {
	if *faultsFlag > 0 {
		faults, labs = *faultsFlag, max(*labsFlag, 1)
	}
	records := make([]Record, labs)
	t.Run("labs", func(t *testing.T) {
		for i := range records {
			t.Run(strconv.Itoa(i), func(t *testing.T) {
				t.Parallel()
				cfg := cfg
				cfg.Seed = *seedFlag + uint64(i)
				records[i] = runLab(t, cfg, possible(cfg, kinds), (faults+i)/labs)
			})
		}
	})
	t.Log(figures(records...))
}

// runLab runs a lab with faults from a seed, and checks what became of it.
func runLab(t *testing.T, cfg Config, kinds []Kind, faults int) Record {
	cfg.Nodes, cfg.Shutdown = cmp.Or(cfg.Nodes, 3), time.Second
	record := runPlan(t, newLab(t, cfg), NewPlan(cfg.Seed, faults, kinds))
	if t.Failed() {
		t.Logf("the same faults again: go test -tags soak ./tests/processes/lab -timeout 0 %s", replayFlags(t.Name(), faults, cfg.Seed))
	}
	return record
}

// runPlan carries out a plan, and checks what became of it.
func runPlan(t *testing.T, l *Lab, plan Plan) Record {
	var log strings.Builder
	out, err := l.Run(t.Context(), plan, func(format string, args ...any) { fmt.Fprintf(&log, format+"\n", args...) })
	if err != nil {
		t.Error(err)
	}
	record, err := l.Finish(within(t))
	if err != nil {
		t.Error(err)
	}
	record.Faults, record.Calms = out.Faults, out.Calms
	for _, v := range Check(record) {
		suite.Report(t, "", v.Violation)
	}
	if t.Failed() {
		t.Log(log.String() + story(record))
	}
	return record
}

// replayFlags returns the flags that repeat one lab. They include -faults only if this run has that flag,
// because it also changes the kinds of faults and the TTL of a crowd.
func replayFlags(test string, faults int, seed uint64) string {
	if *faultsFlag == 0 {
		return fmt.Sprintf("-run '%s' -seed %d", test, *seedFlag)
	}
	mode, _, _ := strings.Cut(test, "/labs")
	return fmt.Sprintf("-run '%s' -faults %d -seed %d", mode, faults, seed)
}

// story is the ledger without its ticks.
func story(r Record) string {
	var b strings.Builder
	for _, l := range r.Ledger {
		if l.Entry != Tick {
			fmt.Fprintf(&b, "%9.3f s %s %s/%d %d %s\n", (l.At - r.Begin).Seconds(), l.Entry, l.Node, l.PID, l.Token, l.Note)
		}
	}
	return b.String()
}
