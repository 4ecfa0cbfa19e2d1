//go:build linux

// Stall runs a command, and freezes its processes at random moments, as a busy machine does. A test
// that depends on timing then fails far more often, and no CPU time is spent on load:
//
//	go test -tags ci -exec "go run highlander/tests/tools/stall" ./gossip
//
// It needs root, for the freezer of cgroup v1 or v2. Signals would not do, since tests send them, too.
package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"highlander/internal/test/cgroups"
)

// groupCount is how many groups stall independently of each other.
const groupCount = 8

func main() {
	longest := flag.Duration("for", 500*time.Millisecond, "the longest stall")
	every := flag.Duration("every", 3*time.Second, "the mean time between two stalls of a process")
	flag.Parse()
	log.SetFlags(0)
	if flag.NArg() == 0 {
		log.Fatal("usage: stall [-for DURATION] [-every DURATION] COMMAND...")
	}

	if err := run(flag.Args(), *longest, *every); err != nil {
		log.Fatal("stall: ", err)
	}
}

func run(args []string, longest, every time.Duration) (err error) {
	groups := make([]*cgroups.Group, groupCount)
	for i := range groups {
		if groups[i], err = cgroups.NewFreezer(); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, groups[i].Close()) }()
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := cmd.Start(); err != nil {
		return err
	}

	var stalling sync.WaitGroup
	errs := make([]error, len(groups))
	for i, g := range groups {
		stalling.Go(func() { errs[i] = stall(ctx, g, longest, every) })
	}
	stalling.Go(func() { scatter(ctx, groups) })

	err = errors.Join(groups[0].Add(cmd.Process.Pid), cmd.Wait())
	stop()
	stalling.Wait()
	return errors.Join(err, errors.Join(errs...))
}

// scatter moves each new process, which begins in the group of its parent, to a random one.
func scatter(ctx context.Context, groups []*cgroups.Group) {
	for known := map[int]bool{}; sleep(ctx, 300*time.Millisecond); {
		seen := map[int]bool{}
		for _, g := range groups {
			for _, pid := range g.Processes() {
				if !known[pid] && !seen[pid] {
					_ = groups[rand.N(len(groups))].Add(pid) // it may have ended
				}
				seen[pid] = true
			}
		}
		known = seen
	}
}

// stall freezes a group again and again until ctx ends, and leaves it thawed.
func stall(ctx context.Context, g *cgroups.Group, longest, every time.Duration) error {
	for sleep(ctx, rand.N(2*every)) {
		if err := g.SetFrozen(true); err != nil {
			return err
		}
		sleep(ctx, rand.N(longest))
		if err := g.SetFrozen(false); err != nil {
			return err
		}
	}
	return nil
}

// sleep reports false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
