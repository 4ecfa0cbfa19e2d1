package main

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
)

// placementFlags say which node gets the id next.
type placementFlags struct {
	priority     string
	preemptAfter time.Duration
	spread       bool

	options []highlander.Option // set by parse
}

func (f *placementFlags) add(set *pflag.FlagSet) {
	set.StringVar(&f.priority, "priority", "", "the waiting node with the highest `N` gets the id next (default 0); newest prefers the node that started last")
	set.DurationVar(&f.preemptAfter, "preempt-after", 0, "have a holder with a lower priority hand the id over once this node has waited this long")
	set.BoolVar(&f.spread, "spread", false, "among nodes of equal priority, prefer the one that holds the fewest ids with this flag")
}

// parse validates the flags. Its errors are usage errors.
func (f *placementFlags) parse(set *pflag.FlagSet) error {
	if set.Changed("priority") {
		option, err := parsePriority(f.priority)
		if err != nil {
			return err
		}
		f.options = append(f.options, option)
	}
	if set.Changed("preempt-after") {
		if f.preemptAfter == 0 { // it could mean "at once" or "never"
			return cli.UsageErrorf("--preempt-after 0s: it must be above zero; leave the flag out to turn preemption off")
		}
		f.options = append(f.options, highlander.WithPreempt(min(f.preemptAfter, longestDuration)))
	}
	if f.spread {
		f.options = append(f.options, highlander.WithSpread())
	}
	return nil
}

func parsePriority(value string) (highlander.Option, error) {
	text := strings.TrimSpace(value)
	if strings.EqualFold(text, "newest") {
		return highlander.WithPriorityNewest(), nil
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil {
		return nil, cli.UsageErrorf("--priority %q: newest and the integers from %d to %d are allowed", value, math.MinInt32, math.MaxInt32)
	}
	return highlander.WithPriority(int(n)), nil
}
