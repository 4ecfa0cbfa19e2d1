//go:build linux

package guard

import (
	"slices"
	"strings"
	"testing"

	"highlander/cmd/highlander/internal/guard/guardproc"
)

// largeEnv is more than a socket holds.
var largeEnv = slices.Repeat([]string{"LARGE=" + strings.Repeat("x", 100_000)}, 12)

func TestGuardThatDoesNotReadIsKilled(t *testing.T) {
	t.Parallel() // it has no run, so nobody kills orphans
	g := startGuard(t)
	freeze(t, g.pid())
	g.all()[0].send(guardproc.Message{Kind: guardproc.MsgStart, Command: Command{Env: largeEnv}})
	gone(t, g.pid())
}

func TestOrderMayBeLargerThanTheSocket(t *testing.T) {
	g := startGuard(t)
	c := newListener(t).command(t, "exit:3")
	c.Env = append(c.Env, largeEnv...)
	want(t, await(t, g.inBackground(t.Context(), c)), 3, nil)
}
