//go:build linux

package lab

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/servers"
)

var (
	faultsFlag = flag.Int("faults", 0, "how many faults TestFaults and TestCronFaults have in each mode")
	labsFlag   = flag.Int("labs", 0, "how many labs, side by side, share these faults; each has a seed of its own")
	seedFlag   = flag.Uint64("seed", rand.Uint64N(1_000_000), "seed of the first lab")
)

// Faults of all kinds, drawn at random, several at a time.
func TestFaults(t *testing.T) {
	t.Parallel()
	faults, labs := 63, 3 // so each lab has every kind
	if *faultsFlag > 0 {
		faults, labs = *faultsFlag, max(*labsFlag, 1)
	}
	t.Run("embedded", func(t *testing.T) {
		t.Parallel()
		runLabs(t, Config{}, faults, labs)
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		runLabs(t, Config{TTL: serverTTL, Server: PostgreSQL(postgres(t))}, faults, labs)
	})
	t.Run("mysql", func(t *testing.T) {
		t.Parallel()
		servers.Need(t, "mariadbd")
		runLabs(t, Config{TTL: serverTTL, Server: MariaDB()}, faults, labs)
	})
	t.Run("etcd", func(t *testing.T) {
		t.Parallel()
		runLabs(t, Config{TTL: serverTTL, Server: Etcd(etcd.build(t), 3)}, faults, labs)
	})
}

// serverTTL is how long leases on a server last.
const serverTTL = 4 * time.Second

// runLabs deals the faults out to labs that run side by side.
func runLabs(t *testing.T, cfg Config, faults, labs int) {
	records := make([]Record, labs)
	t.Run("labs", func(t *testing.T) {
		for i := range records {
			t.Run(strconv.Itoa(i), func(t *testing.T) {
				t.Parallel()
				cfg := cfg
				cfg.Seed = *seedFlag + uint64(i)
				records[i] = runLab(t, cfg, (faults+i)/labs)
			})
		}
	})
	t.Log(figures(records...))
}

// runLab runs a lab with faults from a seed, and checks what became of it.
func runLab(t *testing.T, cfg Config, faults int) Record {
	cfg.Nodes, cfg.Shutdown = 3, time.Second
	l := newLab(t, cfg)
	var log strings.Builder
	mode, _, _ := strings.Cut(t.Name(), "/labs")
	fmt.Fprintf(&log, "the same faults again: go test -tags ci ./internal/test/lab -run '%s' -timeout 0 -faults %d -seed %d\n", mode, faults, cfg.Seed)
	kinds := slices.DeleteFunc(slices.Clone(Kinds), func(k Kind) bool { return k.hitsServer() && cfg.Server.Nodes == 0 })
	if *faultsFlag > 0 && canThrottle() == nil { // they slow down a machine that other tests share
		kinds = append(kinds, Starvations...)
	}
	out, err := l.Run(t.Context(), NewPlan(cfg.Seed, faults, kinds), func(format string, args ...any) { fmt.Fprintf(&log, format+"\n", args...) })
	if err != nil {
		t.Error(err)
	}
	record, err := l.Finish(within(t))
	if err != nil {
		t.Error(err)
	}
	record.Faults, record.Calms = out.Faults, out.Calms
	for _, v := range Check(record) {
		t.Errorf("%v", v)
	}
	if t.Failed() {
		t.Log(log.String() + story(record))
	}
	return record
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
