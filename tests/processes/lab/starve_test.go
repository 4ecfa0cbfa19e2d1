//go:build linux

package lab

import (
	"slices"
	"testing"
	"time"

	"highlander/internal/test/cgroups"
	"highlander/internal/test/suite"
)

// canThrottle returns why this machine cannot limit the CPU time of a process, or nil.
func canThrottle() error {
	group, err := cgroups.LimitCPU(1)
	if err != nil {
		return err
	}
	return group.Close()
}

// With a long patience, neither the guard nor the other nodes give the holder up.
func TestStarvedHolderKeepsItsCommand(t *testing.T) {
	t.Parallel()
	for kind, how := range map[Kind]func(*Node) (func() error, error){Throttle: (*Node).Throttle, Exhaust: (*Node).Exhaust} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			if kind == Throttle {
				suite.Need(t, "cpu-limit", canThrottle())
			}
			d := newEmbeddedLab(t, Config{Nodes: 3}, "join=10.77.0.1&patience=1h")
			d.start(d.Nodes...)
			child := d.settle()

			end, err := how(d.Node(child))
			must(t, err)
			t.Cleanup(func() { _ = end() }) // if the test fails before
			// The holder has to check the node that has ended, and may have to follow another one.
			must(t, d.waiting(child)[0].Kill(Highlander))
			must(t, pause(t.Context(), 6*time.Second))
			must(t, end())

			if now := d.settle(); now.PID != child.PID {
				t.Errorf("the command runs as %s, and ran as %s", name(now), name(child))
			}
			d.end()
		})
	}
}

// The connection that showed the machine to be there must not stand in for it any longer.
func TestPatienceEndsWhenTheMachineOfASlowNodeBecomesUnreachable(t *testing.T) {
	t.Parallel()
	d := newEmbeddedLab(t, Config{Nodes: 2}, "join=10.77.0.1&patience=1h")
	d.start(d.Nodes...)
	child := d.settle()
	holder, standby := d.Node(child), d.waiting(child)[0]

	thaw, err := holder.Freeze(Highlander)
	must(t, err)
	defer func() { must(t, thaw()) }()
	d.until("the standby to wait for the holder", func() bool { return len(standby.logged("slow or frozen")) > 0 })

	d.goOn = true // each side of a netsplit runs the command
	d.Set(func(_, _ int) Link { return Link{Cut: true} })
	d.until("the standby to take over", func() bool {
		return slices.ContainsFunc(d.Running(), func(l Line) bool { return l.Name() == standby.Name })
	})
}
