//go:build linux

// Stall runs a command, and freezes its processes at random moments, as a busy machine does. A test
// that depends on timing then fails far more often, and no CPU time is spent on load:
//
//	go test -tags ci -exec "go run highlander/internal/test/stall" ./gossip
//
// It needs root, and the freezer of cgroup v1. Signals would not do, since tests send them, too.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	root group = "/sys/fs/cgroup/freezer"

	// groupCount is how many groups stall independently of each other.
	groupCount = 8
)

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
	groups := make([]group, groupCount)
	for i := range groups {
		dir, mkdirErr := os.MkdirTemp(string(root), "highlander-stall-")
		if mkdirErr != nil {
			return mkdirErr
		}
		groups[i] = group(dir)
		defer func() { err = errors.Join(err, groups[i].remove()) }()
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
		stalling.Go(func() { errs[i] = g.stall(ctx, longest, every) })
	}
	stalling.Go(func() { scatter(ctx, groups) })

	err = errors.Join(groups[0].add(strconv.Itoa(cmd.Process.Pid)), cmd.Wait())
	stop()
	stalling.Wait()
	return errors.Join(err, errors.Join(errs...))
}

// scatter moves each new process, which begins in the group of its parent, to a random one.
func scatter(ctx context.Context, groups []group) {
	for known := map[string]bool{}; sleep(ctx, 300*time.Millisecond); {
		seen := map[string]bool{}
		for _, g := range groups {
			for _, pid := range g.pids() {
				if !known[pid] && !seen[pid] {
					_ = groups[rand.N(len(groups))].add(pid) // it may have ended
				}
				seen[pid] = true
			}
		}
		known = seen
	}
}

// group is the directory of a cgroup.
type group string

// stall freezes the group again and again until ctx ends, and leaves it thawed.
func (g group) stall(ctx context.Context, longest, every time.Duration) error {
	for sleep(ctx, rand.N(2*every)) {
		if err := g.write("freezer.state", "FROZEN"); err != nil {
			return err
		}
		sleep(ctx, rand.N(longest))
		if err := g.write("freezer.state", "THAWED"); err != nil {
			return err
		}
	}
	return nil
}

func (g group) add(pid string) error { return g.write("cgroup.procs", pid) }

func (g group) pids() []string {
	text, _ := os.ReadFile(filepath.Join(string(g), "cgroup.procs")) // remove reports a lasting error
	return strings.Fields(string(text))
}

// remove lets the remaining processes go, and removes the group.
func (g group) remove() (err error) {
	for range 100 { // a process that is exiting cannot be moved
		for _, pid := range g.pids() {
			_ = root.add(pid)
		}
		if err = os.Remove(string(g)); err == nil {
			return nil
		}
		time.Sleep(100 * time.Millisecond)
	}
	return fmt.Errorf("remove the cgroup: %w", err)
}

func (g group) write(file, text string) error {
	return os.WriteFile(filepath.Join(string(g), file), []byte(text), 0o600)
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
