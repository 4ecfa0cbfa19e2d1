package guard

import (
	"log/slog"
	"testing"
	"time"
)

func TestGroupEndsTheSessionAfterItsLastGuard(t *testing.T) {
	s := newLeaseServer(t)
	group, err := StartGroup(Options{Logger: slog.New(slog.DiscardHandler), Session: Session{Server: s.addr(), Node: "a#1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer group.Close()
	member, err := group.Start(nil)
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()

	// To the keeper this is the death of highlander. The member lives on, as if its command did.
	_ = group.keeper.process.Load().pipe.Close()
	_ = group.keeper.opts.Port.Close()
	_ = group.opts.Port.Close()
	_ = member.opts.Port.Close()
	time.Sleep(300 * time.Millisecond) // time to do the wrong thing
	s.mustHaveHeardNothing(t)

	_ = member.process.Load().pipe.Close()
	s.answer(t, s.asked(t))
}
