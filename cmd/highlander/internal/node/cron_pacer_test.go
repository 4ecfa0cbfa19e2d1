package node

import (
	"fmt"
	"io/fs"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

// throttledCgroup is the file system of a container that is at its CPU limit for some time.
type throttledCgroup struct {
	from   time.Time
	length time.Duration
}

func (c throttledCgroup) Open(name string) (fs.File, error) {
	periods := min(time.Since(c.from), c.length) / (100 * time.Millisecond)
	return fstest.MapFS{
		"sys/fs/cgroup/cpu.max":  {Data: []byte("25000 100000\n")},
		"sys/fs/cgroup/cpu.stat": {Data: fmt.Appendf(nil, "nr_throttled %d\n", periods)},
	}.Open(name)
}

func TestRunIsStartingWhileItComputesAtTheCPULimit(t *testing.T) {
	for _, c := range []struct{ throttled, busy, atLeast, atMost time.Duration }{
		{0, time.Hour, 0, 0},
		{time.Hour, 0, 0, 100 * time.Millisecond},
		{time.Hour, 5 * time.Second, 5 * time.Second, 6 * time.Second},
		{6 * time.Second, time.Hour, 5 * time.Second, 7 * time.Second},
		{time.Hour, time.Hour, maxStartTime, maxStartTime},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newStartPacer(throttledCgroup{time.Now().Add(-time.Second), c.throttled})
			began := time.Now()
			p.await(t.Context(), func() bool { return time.Since(began) < c.busy })
			if took := time.Since(began); took < c.atLeast || took > c.atMost {
				t.Errorf("throttled for %v, busy for %v: the start took %v, want %v to %v", c.throttled, c.busy, took, c.atLeast, c.atMost)
			}
		})
	}
}
