package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/fleet"
)

// measurement is a row of the table of a cluster. Three nodes compete for ids.
type measurement struct {
	name  string // for -only
	title string
	who   string // competes: one of peers, command or empty for highlander
	ids   int

	series    string // if set, another name for -only, which selects all sizes of a row
	onRequest bool   // only the row's own name selects it

	// do is what happens to the node that runs the children, the oldest one. The others have waited
	// for rest, or up to twice that. The time is random, as nodes poll and renew at intervals: else
	// each fault would come at the same point of an interval. Without do, the start is measured,
	// or a failed health check if the nodes have one.
	rest time.Duration
	do   func(*fleet.Fleet, *fleet.Node)

	restartAfter time.Duration // if not zero, a new node starts on the holder's host so long after do
	apart        bool          // the standbys are on other hosts, so the holder's life file proves nothing to them

	figure    figure // if set, it is measured instead of all that, once
	ownServer bool   // the figure needs a server that no other row has used

	// alone is like figure, but starts its server itself.
	alone func(context.Context) (string, error)

	// ofProgram is like figure, for a highlander program. It is also measured for the baseline.
	ofProgram func(ctx context.Context, s *server, program string) (string, error)

	burst *burst  // if set, it is measured instead, and has several rows
	set   *jobSet // the same, with a new server for each round
}

// figure measures something other than the time of a take-over, and returns the text of its cell.
type figure func(context.Context, *server) (string, error)

// selectors returns the words of -only that select the row on a cluster.
func (m measurement) selectors(cluster string) []string {
	own := cluster + "/" + m.name
	switch {
	case m.onRequest:
		return []string{own}
	case m.series != "":
		return []string{own, cluster, cluster + "/" + m.series}
	}
	return []string{own, cluster}
}

func (m measurement) sharesServer() bool { return !m.ownServer && m.alone == nil && m.set == nil }

func (m measurement) runsCommand() bool {
	return m.who == command || m.who == checkedCommand || m.ofProgram != nil || m.burst != nil
}
func (m measurement) failsCheck() bool { return m.who == checkedLibrary || m.who == checkedCommand }

// round measures once, with a fleet that has no nodes yet and ids that nobody has had. After a
// netsplit it measures how long two children run once it has ended.
func (m measurement) round(ctx context.Context, f *fleet.Fleet, ids []string) (time.Duration, error) {
	if err := f.Fill(ctx, 3); err != nil {
		return 0, err
	}
	took, err := f.Run(ctx, f.Nodes[0], ids...)
	if err != nil || m.rest == 0 {
		return took, err
	}
	holder := f.Holders(ids[0])[0]
	f.Compete(f.Others(holder), ids...)
	switch err := f.StaysOn(ctx, ids[0], holder, m.rest+rand.N(m.rest)); {
	case err != nil:
		return 0, err
	case m.failsCheck():
		return failCheck(ctx, f, holder, ids[0])
	case m.do == nil:
		return 0, nil
	}

	var restartErr error
	t, err := f.TakeOver(ctx, func(f *fleet.Fleet, n *fleet.Node) {
		m.do(f, n)
		if m.restartAfter > 0 && retry.Sleep(ctx, m.restartAfter) {
			restartErr = f.Fill(ctx, 3, ids...)
		}
	}, ids...)
	err = errors.Join(restartErr, err)
	if err == nil && t.From.State == fleet.CutOff {
		t, err = f.Heal(ctx, ids[0])
	}
	return t.Took, err
}

// idle returns what a node costs after a round, while nothing happens.
func idle(ctx context.Context, f *fleet.Fleet) (string, error) {
	pid := f.CollectGarbage(f.Nodes[0])
	if err := f.During(ctx, time.Second); err != nil {
		return "", err
	}
	const while = 10 * time.Second
	before := cpuTime(pid)
	err := f.During(ctx, while)
	used := cpuTime(pid) - before
	var size, resident, shared int // pages; those that are shared are the program itself
	statm, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	_, _ = fmt.Sscan(string(statm), &size, &resident, &shared) // on Linux
	return fmt.Sprintf("%.2f %% of a core, %d MB", 100*used.Seconds()/while.Seconds(), (resident-shared)*os.Getpagesize()/1e6), err
}

// cpuTime returns the CPU time that the threads of a process have used, on Linux.
func cpuTime(pid int) (sum time.Duration) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
	for _, thread := range threads {
		var used time.Duration
		text, _ := os.ReadFile(thread)
		_, _ = fmt.Sscan(string(text), &used)
		sum += used
	}
	return sum
}
