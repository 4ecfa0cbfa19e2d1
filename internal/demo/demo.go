// Package demo shows take-overs among three node processes, as text or on a page with buttons.
package demo

import (
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"highlander/internal/fleet"
)

const (
	demoID   = "demo"
	quietFor = 200 * time.Millisecond // how long one node must keep the child after a step
)

// stepLimit is the time-out of each step, which ends a demo that hangs. A step normally takes a few seconds,
// but on a very busy machine just starting three processes can take over 15 s.
const stepLimit = time.Minute

// demoSteps are what happens to the child. In the words, FROM is the node that ran it, TO the one
// that runs it now, and TOOK how long that took.
var demoSteps = []struct {
	name, before, after, row string
	take                     func(*fleet.Fleet, context.Context, string) (fleet.TakeOver, error)
}{
	{"start", "Starting three node processes on loopback ...", "TO runs the child; the others wait.",
		"three nodes started -> one runs the child", startNodes},
	{"graceful hand-over", "Stopping FROM gracefully ...", "FROM cleaned up and released; TO runs the child TOOK later.",
		"graceful hand-over: child returned -> running elsewhere", takeOver((*fleet.Fleet).Stop)},
	{"kill -9", "Killing FROM with SIGKILL ...", "TO runs the child TOOK after the kill. Another node joins in its place.",
		"kill -9 -> running elsewhere", takeOver((*fleet.Fleet).Kill)},
	{"netsplit", "Cutting the network between FROM and the others ...", "FROM and TO both run the child. A quorum or a server would prevent that; this demo has neither.",
		"netsplit -> the other side runs the child, too", takeOver((*fleet.Fleet).CutOff)},
	{"heal", "Healing the network ...", "TO, on the larger side, never noticed; FROM cleaned up and waits.",
		"healed -> one left", (*fleet.Fleet).Heal},
}

// Play prints what happens, and ends with a table of the times. Only a failure to write that table
// is reported.
func Play(ctx context.Context, out io.Writer) error {
	f := fleet.New(fleet.Setup{})
	defer f.Close()
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	holder := ""
	for _, step := range demoSteps {
		_, _ = fmt.Fprintln(out, strings.ReplaceAll(step.before, "FROM", holder))
		ctx, cancel := context.WithTimeoutCause(ctx, stepLimit, fmt.Errorf("it took more than %v", stepLimit))
		defer cancel()
		t, err := step.take(f, ctx, demoID)
		if err == nil && t.Took < 0 {
			err = fmt.Errorf("%s started the child %v before that of %s had stopped", t.To.Name, -t.Took, t.From.Name)
		}
		if err == nil {
			err = f.Fill(ctx, 3, demoID) // in the place of the one that has ended
		}
		if err == nil && t.From.State != fleet.CutOff {
			err = f.StaysOn(ctx, demoID, t.To, quietFor)
		}
		if err != nil {
			return fmt.Errorf("the demo failed: %s: %w", step.name, err)
		}
		holder = t.To.Name
		_, _ = fmt.Fprintln(out, " ", strings.NewReplacer("FROM", t.From.Name, "TOOK", fleet.Format(t.Took), "TO", holder).Replace(step.after))
		_, _ = fmt.Fprintf(table, "%s\t%s\t\n", step.row, fleet.Format(t.Took))
	}
	_, _ = fmt.Fprintln(out)
	return table.Flush()
}

func takeOver(do func(*fleet.Fleet, *fleet.Node)) func(*fleet.Fleet, context.Context, string) (fleet.TakeOver, error) {
	return func(f *fleet.Fleet, ctx context.Context, id string) (fleet.TakeOver, error) {
		return f.TakeOver(ctx, do, id)
	}
}

// startNodes is the first step.
func startNodes(f *fleet.Fleet, ctx context.Context, id string) (fleet.TakeOver, error) {
	begin := time.Now()
	if err := f.Fill(ctx, 3, id); err != nil {
		return fleet.TakeOver{}, err
	}
	holder, err := f.AwaitHolder(ctx, id)
	if err != nil {
		return fleet.TakeOver{}, err
	}
	return fleet.TakeOver{From: holder, To: holder, Took: holder.Running[id].Sub(begin)}, nil
}
