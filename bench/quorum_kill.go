package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"time"

	"highlander"
	"highlander/internal/base/retry"
	"highlander/internal/fleet"
)

// quorumKill measures the take-over after kill -9 of the holder, which is the coordinator, on three
// embedded hosts with a quorum. Without a proof of the death, that would take many seconds.
type quorumKill struct {
	rounds    int
	isLarge   bool // the nodes are Go programs whose child fills largeHeap, and not "highlander serve"
	busyLoops int  // for each core
}

const (
	largeMode = "__large" // the only argument of a process that is a large Go program
	largeHeap = 2 << 30
)

func quorumKillRows() []measurement {
	const title = "`kill -9` with a quorum: "
	return []measurement{
		{name: "quorum-kill", title: title + "`highlander serve`", ofProgram: quorumKill{rounds: 20}.measure},
		{name: "quorum-kill-busy", title: title + "the same beside four busy loops for each core", ofProgram: quorumKill{rounds: 30, busyLoops: 4}.measure},
		{name: "quorum-kill-large", title: title + "a Go program with 2 GiB", ofProgram: quorumKill{rounds: 20, isLarge: true}.measure},
		{name: "quorum-kill-large-busy", title: title + "the same beside four busy loops for each core", ofProgram: quorumKill{rounds: 20, isLarge: true, busyLoops: 4}.measure},
	}
}

// largeMain becomes a large Go program in a process that was started as one, and does not return then.
func largeMain() {
	if len(os.Args) != 2 || os.Args[1] != largeMode {
		return
	}
	ctx := context.Background()
	cluster, err := highlander.Open(ctx, os.Getenv("HIGHLANDER_CLUSTER"))
	if err == nil {
		err = highlander.Run(ctx, cluster, "large", func(ctx context.Context) error {
			fmt.Println("started")
			heap := bytes.Repeat([]byte{1}, largeHeap)
			<-ctx.Done()
			runtime.KeepAlive(heap)
			return nil
		})
	}
	fmt.Fprintln(os.Stderr, "large program:", err)
	os.Exit(1)
}

func (q quorumKill) measure(ctx context.Context, _ *server, program string) (string, error) {
	ctx, cancel := context.WithCancel(ctx)
	hosts := &quorumCluster{
		key:     newKey(),
		command: []string{program, "serve", "--id", "worker", "--", "sh", "-c", "echo started; exec sleep 3600"},
		nodes:   map[string]*exec.Cmd{},
		ended:   map[string]chan time.Time{},
		started: make(chan startOnHost),
	}
	defer hosts.running.Wait()
	defer cancel()
	if q.isLarge {
		hosts.command = []string{os.Args[0], largeMode}
	}

	for range q.busyLoops * runtime.NumCPU() {
		loop := exec.CommandContext(ctx, "sh", "-c", "while :; do :; done")
		if err := loop.Start(); err != nil {
			return "", err
		}
		hosts.running.Go(func() { _ = loop.Wait() }) // it is killed
	}
	times, afterEnd, err := q.takeOvers(ctx, hosts)
	if err != nil {
		return "", err
	}

	slices.Sort(times)
	return fmt.Sprintf("median %s, slowest %s; at most %s after the process had ended",
		fleet.Format(times[len(times)/2]), fleet.Format(times[len(times)-1]), fleet.Format(afterEnd)), nil
}

// takeOvers kills each holder in turn. The node that has waited longest takes over, so the holder is
// always the oldest node, which is the coordinator. The kernel needs a while to free the memory of a large
// process, so takeOvers also returns the longest time from the end of a process to the take-over.
func (q quorumKill) takeOvers(ctx context.Context, hosts *quorumCluster) (times []time.Duration, afterEnd time.Duration, err error) {
	for _, host := range quorumHosts {
		if err := hosts.start(ctx, host); err != nil {
			return nil, 0, err
		}
		retry.Sleep(ctx, time.Second)
	}
	holder, err := hosts.awaitStart(ctx)

	for err == nil && len(times) < q.rounds {
		retry.Sleep(ctx, q.pause()+rand.N(time.Second))
		killed, killedAt := holder.host, time.Now()
		if err := hosts.nodes[killed].Process.Kill(); err != nil {
			return nil, 0, err
		}
		if holder, err = hosts.awaitStart(ctx); err == nil {
			times, afterEnd = append(times, holder.at.Sub(killedAt)), max(afterEnd, holder.at.Sub(<-hosts.ended[killed]))
			err = hosts.start(ctx, killed)
		}
	}
	return times, afterEnd, err
}

// pause returns how long the restarted node needs to join, and the heap to fill.
func (q quorumKill) pause() time.Duration {
	if q.isLarge && q.busyLoops > 0 {
		return 8 * time.Second
	}
	return 3 * time.Second
}

// quorumCluster is one node on each of quorumHosts. Its command prints a line when the child starts.
type quorumCluster struct {
	key     string
	command []string
	nodes   map[string]*exec.Cmd      // by host
	ended   map[string]chan time.Time // likewise; each has room for the end of that process
	started chan startOnHost
	running sync.WaitGroup
}

type startOnHost struct {
	host string
	at   time.Time
}

// start starts the node of a host, which is killed when ctx ends.
func (c *quorumCluster) start(ctx context.Context, host string) error {
	node := exec.CommandContext(ctx, c.command[0], c.command[1:]...)
	node.Env = quorumEnviron(host, 2, c.key)
	out, err := node.StdoutPipe()
	if err == nil {
		err = node.Start()
	}
	if err != nil {
		return err
	}

	ended := make(chan time.Time, 1)
	c.nodes[host], c.ended[host] = node, ended
	c.running.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			select {
			case c.started <- startOnHost{host, time.Now()}:
			case <-ctx.Done():
			}
		}
		_ = node.Wait() // it was killed
		ended <- time.Now()
	})
	return nil
}

func (c *quorumCluster) awaitStart(ctx context.Context) (startOnHost, error) {
	select {
	case start := <-c.started:
		return start, nil
	case <-ctx.Done():
		return startOnHost{}, fmt.Errorf("waiting for the child to start: %w", context.Cause(ctx))
	}
}
