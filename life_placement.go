package highlander

import (
	"errors"
	"fmt"
	"math"
	"time"
)

var processStart = time.Now()

// WithPriority ranks this node among those that wait for the id: the highest priority gets it
// next. The default is zero, and n must fit into an int32. A running child does not move for a
// higher priority, unless that node has [WithPreempt].
//
// With any of the placement options, a node comes after all others for a minute when its child
// was moved away, has failed too often or was unhealthy. That time doubles, up to a day, whenever
// the node gets its turn again and the child fails again. A healthy run of an hour resets it.
//
// The placement options need a cluster that is a Placer, as all of this module are. On another
// one, the error of Serve matches errors.ErrUnsupported.
func WithPriority(n int) Option {
	return placementOption(func(p *placementOptions) {
		p.Priority = int64(n)
		p.newest = false
	})
}

// WithPriorityNewest prefers the replica that started last, so that a rolling deploy moves the
// child once. The priority is the start of the process in Unix milliseconds, by this machine's
// clock, and so above any of [WithPriority]. In package highlandertest it is the start of the node.
func WithPriorityNewest() Option {
	return placementOption(func(p *placementOptions) {
		p.Priority = 0
		p.newest = true
	})
}

// WithPreempt moves the child to this node when it has waited for after, is next in line, and
// has a higher priority than the holder. The holder's child is told to stop with the cause
// [ErrMoved], and the next one starts when it has returned. Zero turns preemption off.
func WithPreempt(after time.Duration) Option {
	return placementOption(func(p *placementOptions) { p.PreemptAfter = after })
}

// WithSpread evens out the ids that have this option over the nodes that wait for them. Among
// nodes of equal priority, the one that holds the fewest such ids is next. When the set of nodes
// has been stable for Placer.SpreadQuietTime, children move, with the cause [ErrMoved], until the
// counts are even. An id that has just left a node because it failed there is left out for some
// minutes. Give the option to an id on all of its nodes.
func WithSpread() Option {
	return placementOption(func(p *placementOptions) { p.Spread = true })
}

type placementOptions struct {
	Placement
	newest bool
}

func placementOption(set func(*placementOptions)) Option {
	return func(o *options) {
		if o.placement == nil {
			o.placement = new(placementOptions)
		}
		set(o.placement)
	}
}

func (p *placementOptions) validate(c Cluster) error {
	if p.Priority < math.MinInt32 || p.Priority > math.MaxInt32 {
		return fmt.Errorf("the argument of WithPriority is %d; %d to %d are allowed", p.Priority, math.MinInt32, math.MaxInt32)
	}
	if _, ok := c.(Placer); !ok {
		return fmt.Errorf("this cluster has no placement (%T is no Placer), which WithPriority, WithPriorityNewest, WithPreempt and WithSpread need: %w", c, errors.ErrUnsupported)
	}
	return notNegative("the argument of WithPreempt", p.PreemptAfter)
}

// simulatedNode is a Cluster that stands for a process of its own, as in package highlandertest.
type simulatedNode interface{ ProcessStart() time.Time }

// placement returns the Placement for the next Acquire.
func (s *Singleton) placement() Placement {
	options := s.options.placement
	if options == nil {
		return Placement{}
	}

	placement := options.Placement
	placement.GoLastFor = max(0, time.Until(s.demotion.Until()))
	if options.newest {
		placement.Priority = processStart.UnixMilli()
		if node, ok := s.cluster.(simulatedNode); ok {
			placement.Priority = node.ProcessStart().UnixMilli()
		}
	}
	return placement
}

// demote has this node go last, if it gives the id up because of a move or failures.
func (l *life) demote() {
	switch l.held.reason {
	case ReasonMoved:
		l.demotion.NoteMove(time.Now())
	case ReasonFailed, ReasonUnhealthy:
		l.demotion.NoteFailure(time.Now(), l.held.goLastFor)
	}
}
