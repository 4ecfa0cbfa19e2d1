//go:build linux

package guard

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/cmd/highlander/internal/guard/guardproc"
	"highlander/internal/test/suite"
)

// largeEnv is more than a pipe holds.
var largeEnv = slices.Repeat([]string{"LARGE=" + strings.Repeat("x", 100_000)}, 12)

// As when highlander is not scheduled for a while in the middle of a send.
func TestDelayInHighlanderDoesNotKillTheGuard(t *testing.T) {
	t.Parallel()
	g, listener := startGuard(t), newListener(t)
	ended := g.inBackground(t.Context(), listener.command(t, "join", "hold"))
	listener.wait(t, 1)

	pipe, err := g.process.Load().pipe.SyscallConn()
	suite.Must(t, err)
	sent := make(chan struct{})
	suite.Must(t, pipe.Write(func(uintptr) bool { // holds up other writers
		go func() {
			defer close(sent)
			g.Signal(syscall.SIGTERM)
		}()
		time.Sleep(readGrace * 3 / 2) // time to do the wrong thing
		return true
	}))
	<-sent
	want(t, await(t, ended), 128+15, nil)
}

func TestGuardThatDoesNotReadIsKilled(t *testing.T) {
	g := startGuard(t)
	freeze(t, g.pid())
	g.process.Load().send(guardproc.Message{Kind: guardproc.MsgStart, Command: Command{Env: largeEnv}})
	gone(t, g.pid())
}

func TestOrderMayBeLargerThanThePipe(t *testing.T) {
	g := startGuard(t)
	c := newListener(t).command(t, "exit:3")
	c.Env = append(c.Env, largeEnv...)
	want(t, await(t, g.inBackground(t.Context(), c)), 3, nil)
}
