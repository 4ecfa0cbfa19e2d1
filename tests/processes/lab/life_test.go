//go:build linux

package lab

import (
	"testing"
	"time"
)

// ignoresTerm is a child that ignores SIGTERM, and so does its grandchild.
var ignoresTerm = Child{IgnoreTerm: true, Forks: 1, ForksIgnoreTerm: true, Sessions: true}

func TestNothingSurvivesALab(t *testing.T) {
	l := newLab(t, Config{Nodes: 2, Shutdown: time.Second})
	for _, n := range l.Nodes {
		must(t, n.Start(ignoresTerm))
	}
	one, err := l.AwaitOne(within(t))
	must(t, err)
	_, err = l.Node(one).Freeze(Highlander, Guard)
	must(t, err)
	if len(l.marked()) < 3 { // highlander, guard, child
		t.Fatalf("the lab consists of %v", l.marked())
	}
	l.Close()
	if left := l.marked(); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}
