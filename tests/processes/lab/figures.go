//go:build linux

package lab

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// figures says what the faults did: the numbers in docs/figures.md.
func figures(records ...Record) string {
	faults := 0
	var overlaps, without, afterKill []time.Duration
	for _, r := range records {
		faults += len(r.Faults)
		children, _ := lives(r.Ledger)
		for _, l := range children {
			if span, ok := l.overlapped(r.End); ok {
				overlaps = append(overlaps, span.length())
			}
		}
		for _, g := range gaps(r) {
			without = append(without, g.length())
			if slices.ContainsFunc(r.Faults, func(f Fault) bool {
				return f.Kind == KillHighlander && slices.Contains(f.Nodes, g.node) && (Span{f.From, f.From + time.Second}).has(g.From)
			}) {
				afterKill = append(afterKill, g.length())
			}
		}
	}
	return fmt.Sprintf("%d faults; two children at once: %s; no child: %s; no child after %s: %s",
		faults, times(overlaps), times(without), KillHighlander, times(afterKill))
}

func times(ds []time.Duration) string {
	if len(ds) == 0 {
		return "never"
	}
	slices.Sort(ds)
	round := func(d time.Duration) time.Duration { return d.Round(10 * time.Millisecond) }
	return fmt.Sprintf("%d times, median %v, longest %v", len(ds), round(ds[len(ds)/2]), round(ds[len(ds)-1]))
}

// gap is a time without a child; it ran on node before.
type gap struct {
	Span
	node string
}

func gaps(r Record) []gap {
	children, _ := lives(r.Ledger)
	slices.SortFunc(children, func(a, b *life) int { return cmp.Compare(a.start.At, b.start.At) })
	var found []gap
	var latest Span // of the lives so far
	var node string
	for i, l := range children {
		if i > 0 && latest.Until < l.start.At {
			found = append(found, gap{Span{latest.Until, l.start.At}, node})
		}
		if lived := l.lived(r.End); i == 0 || lived.Until > latest.Until {
			latest, node = lived, l.start.Name()
		}
	}
	return found
}
