package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/guard"
	"highlander/internal/base/retry"
	"highlander/internal/hooks"
)

const (
	sampleInterval = 500 * time.Millisecond

	// minStall is how late a sample must be to count as a stall. A CPU limit alone delays a process by
	// its period of 100 ms; longer delays need many busy processes under that limit.
	minStall = 400 * time.Millisecond

	// stallMemory is how long a stall can explain an interruption. It allows for the command's stop.
	stallMemory = 10 * time.Second

	starvedWarningInterval = time.Minute
)

// starvation tells whether a lack of CPU time has interrupted a command.
//
// A stall alone does not show that, since the process may have been frozen. Nor does throttling: one
// busy command keeps a cgroup throttled, and harms nobody. So the node counts as starved if it has
// stalled recently, and Linux reports that it spent most of that time waiting for a CPU.
type starvation struct {
	root         fs.FS
	log          *slog.Logger
	alternatives string // to more CPU time

	mu       sync.Mutex
	sampled  time.Time
	waits    map[string]time.Duration // the result of readCPUWaits at that time
	stalls   []stall                  // within stallMemory
	warnedAt time.Time
}

// stall is a sample that was late.
type stall struct {
	end     time.Time
	length  time.Duration
	cpuWait time.Duration // during the stall, of the thread that has waited longest
}

// watchStarvation watches for stalls until the node is closed. advice is appended to the remedy.
func (n *Node) watchStarvation(advice string) *starvation {
	s := &starvation{root: os.DirFS("/"), log: n.cfg.Log, alternatives: stallSetting(n.cfg.Cluster) + advice}
	n.Go(s.watch)
	return s
}

// stallSetting continues "raise the CPU limit" with the parameter of the URL that allows longer stalls.
// With a quorum there is none, because the leases lapse after 4 s whatever the patience.
func stallSetting(cluster Cluster) string {
	switch {
	case cluster.HasQuorum():
		return ""
	case cluster.Patience() != 0:
		return " or patience"
	}
	return " or ttl"
}

func (s *starvation) watch(ctx context.Context) {
	for {
		s.mu.Lock()
		s.sample()
		s.mu.Unlock()
		if !retry.Sleep(ctx, sampleInterval) {
			return
		}
	}
}

// sample records a stall if the previous sample is too old. The caller holds mu.
func (s *starvation) sample() {
	waits, now := readCPUWaits(s.root), time.Now()
	s.stalls = slices.DeleteFunc(s.stalls, func(old stall) bool { return now.Sub(old.end) > stallMemory })
	if late := now.Sub(s.sampled) - sampleInterval; !s.sampled.IsZero() && late >= minStall {
		var longest time.Duration
		for thread, wait := range waits {
			longest = max(longest, wait-s.waits[thread])
		}
		// Up to sampleInterval of the wait may have been before the stall.
		s.stalls = append(s.stalls, stall{end: now, length: late, cpuWait: max(longest-sampleInterval, 0)})
	}
	s.sampled, s.waits = now, waits
}

// explain returns a [hooks.StarvedError] and logs a warning if a command has lost its lease or missed
// its deadline while the node was starved. Otherwise it returns nil. cause is why the command was told
// to stop, if it was, and err is the guard's error. It may be called concurrently.
func (s *starvation) explain(cause, err error) error {
	lostLease := errors.Is(cause, highlander.ErrLeaseLost) || errors.Is(cause, highlander.ErrConflict)
	missedDeadline := cause == nil && errors.Is(err, guard.ErrDeadline)
	if !lostLease && !missedDeadline {
		return nil
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.sampled) >= sampleInterval+minStall { // watch has not run since the stall
		s.sample()
	}
	var stalled, cpuWait time.Duration
	for _, recent := range s.stalls {
		stalled += recent.length
		cpuWait += recent.cpuWait
	}
	if cpuWait <= stalled/2 {
		return nil
	}

	remedy := s.remedy()
	if time.Since(s.warnedAt) >= starvedWarningInterval {
		s.warnedAt = time.Now()
		s.log.Warn("commands were interrupted, because this node was starved of CPU time", "stalled", stalled.Round(time.Millisecond), "remedy", remedy)
	}
	return hooks.StarvedError{Err: err, Remedy: remedy}
}

func (s *starvation) remedy() string {
	if cores := lowestReachedLimit(s.root); cores > 0 {
		return fmt.Sprintf("raise the CPU limit (%.3g)%s", cores, s.alternatives)
	}
	return "raise the CPU share" + s.alternatives
}

// readCPUWaits returns how long each thread of this process has been ready to run without a CPU, which
// includes the time for which it was throttled.
func readCPUWaits(root fs.FS) map[string]time.Duration {
	const dir = "proc/self/task"
	threads, _ := fs.ReadDir(root, dir) // only Linux has it
	waits := make(map[string]time.Duration, len(threads))
	for _, thread := range threads {
		var ran, waited time.Duration
		if _, err := fmt.Sscan(readText(root, dir, thread.Name(), "schedstat"), &ran, &waited); err == nil {
			waits[thread.Name()] = waited
		}
	}
	return waits
}
