package guard

import (
	"errors"
	"log/slog"
	"syscall"
	"testing"
	"time"

	"highlander/cmd/highlander/internal/guard/guardproc"
	"highlander/internal/test/suite"
)

func TestGroupEndsTheSessionAfterItsLastGuard(t *testing.T) {
	s := newLeaseServer(t)
	group, err := StartGroup(Options{Logger: slog.New(slog.DiscardHandler), Session: Session{Server: s.addr(), Node: "a#1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer group.sessionGuard.life.Close()
	defer group.Close()
	member, err := group.commandGuards.choose()
	if err != nil {
		t.Fatal(err)
	}
	member.awaitReady()

	// To the session guard this is the death of highlander. The member lives on, as if its command did.
	_ = syscall.Shutdown(group.sessionGuard.all()[0].orders.socket, syscall.SHUT_WR)
	_ = group.sessionGuard.opts.Port.Close()
	_ = group.commandGuards.opts.Port.Close()
	time.Sleep(300 * time.Millisecond) // time to do the wrong thing
	s.mustHaveHeardNothing(t)

	_ = syscall.Shutdown(member.orders.socket, syscall.SHUT_WR)
	s.answer(t, s.asked(t))
}

// Another node may run the command by the time that highlander wakes.
func TestGroupStartsNothingIfTheDeadlinePassesWhileTheGuardStarts(t *testing.T) {
	group, err := StartGroup(Options{Logger: discard})
	if err != nil {
		t.Fatal(err)
	}
	defer group.Close()

	liveGuards.Lock() // holds up the start
	calls := 0
	_, err = group.Run(t.Context(), Task{Command: newListener(t).command(t, "exit:0"), Deadline: func() time.Time {
		switch calls++; calls {
		case 1:
			return time.Now().Add(guardproc.CheckInterval)
		case 2:
			time.Sleep(guardproc.CheckInterval) // highlander is frozen
			liveGuards.Unlock()
		}
		return inAnHour()
	}})
	if !errors.Is(err, ErrDeadline) {
		t.Errorf("Run returned %v, want ErrDeadline", err)
	}
}

func TestGroupSharesGuardsOnlyAtItsLimit(t *testing.T) {
	group, err := StartGroup(Options{Logger: discard})
	suite.Must(t, err)
	t.Cleanup(group.Close)
	for range 3 {
		want(t, await(t, startJob(t, group.commandGuards, 0, "exit:3").ended), 3, nil)
	}
	if n := len(group.commandGuards.all()); n != 1 {
		t.Errorf("three runs in a row have started %d guards", n)
	}

	for perGuard := 1; perGuard <= 2; perGuard++ {
		for range maxGuards {
			startJob(t, group.commandGuards, 1, "join", "hold")
		}
		for _, p := range group.commandGuards.all() {
			if started := p.runs.load().running; started != perGuard {
				t.Errorf("a guard has %d runs, want %d", started, perGuard)
			}
		}
	}
}

func TestDaemonsDoNotUseUpTheGuards(t *testing.T) {
	group, err := StartGroup(Options{Logger: discard})
	suite.Must(t, err)
	t.Cleanup(group.Close)
	for range maxGuards + 1 {
		startDaemon(t, group.commandGuards)
	}
	if n := len(group.commandGuards.all()); n != 1 {
		t.Errorf("runs in a row have started %d guards", n)
	}
}
