package node

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/guard"
)

func TestStarvationNeedsAStallSpentWaitingForACPU(t *testing.T) {
	const gap = 2 * time.Second
	for name, c := range map[string]struct {
		gap, cpuWait time.Duration // between two samples
		then         time.Duration // of samples on time
		cause, err   error
		starved      bool
	}{
		"a missed deadline":         {gap: gap, cpuWait: gap, err: guard.ErrDeadline, starved: true},
		"a lost lease":              {gap: gap, cpuWait: gap, then: 5 * time.Second, cause: highlander.ErrLeaseLost, starved: true},
		"a take-over":               {gap: gap, cpuWait: gap, cause: highlander.ErrConflict, starved: true},
		"a harmless stall":          {gap: gap, cpuWait: gap},
		"a shutdown":                {gap: gap, cpuWait: gap, cause: highlander.ErrShutdown, err: guard.ErrDeadline},
		"a freeze while throttled":  {gap: gap, cpuWait: time.Second, err: guard.ErrDeadline},
		"an outage while throttled": {gap: 700 * time.Millisecond, cpuWait: 700 * time.Millisecond, cause: highlander.ErrLeaseLost},
		"an outage long after":      {gap: gap, cpuWait: gap, then: 20 * time.Second, cause: highlander.ErrLeaseLost},
	} {
		synctest.Test(t, func(t *testing.T) {
			root := fstest.MapFS{}
			setWait := func(wait time.Duration) {
				for thread := range 4 {
					root[fmt.Sprintf("proc/self/task/%d/schedstat", thread)] = &fstest.MapFile{Data: fmt.Appendf(nil, "5 %d 7\n", wait)}
				}
			}
			var log strings.Builder
			s := &starvation{root: root, log: slog.New(slog.NewTextHandler(&log, nil))}
			setWait(time.Hour)
			s.sample()
			time.Sleep(c.gap)
			setWait(time.Hour + c.cpuWait)
			for range c.then / sampleInterval {
				s.sample()
				time.Sleep(sampleInterval)
			}

			for range 3 {
				if err := s.explain(c.cause, c.err); (err != nil) != c.starved {
					t.Errorf("%s is explained as: %v", name, err)
				}
			}
			if warnings := strings.Count(log.String(), "\n"); warnings > 1 || (warnings == 1) != c.starved {
				t.Errorf("%s logs %d warnings", name, warnings)
			}
		})
	}
}

// clusterSettings is a Cluster that has only a quorum and a patience.
type clusterSettings struct {
	Cluster
	hasQuorum bool
	patience  time.Duration
}

func (c clusterSettings) HasQuorum() bool         { return c.hasQuorum }
func (c clusterSettings) Patience() time.Duration { return c.patience }

func TestRemedyNamesOnlyASettingThatHelps(t *testing.T) {
	for cluster, want := range map[clusterSettings]string{
		{}:                          "raise the CPU share or ttl",
		{patience: DefaultPatience}: "raise the CPU share or patience",
		{patience: DefaultQuorumPatience, hasQuorum: true}: "raise the CPU share",
	} {
		s := &starvation{root: fstest.MapFS{}, alternatives: stallSetting(cluster)}
		if got := s.remedy(); got != want {
			t.Errorf("%+v: got %q, want %q", cluster, got, want)
		}
	}
}
