package store_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/internal/hooks"
	"highlander/internal/test/suite"
)

// In these tests, the newest process on the host b runs another id, as a crontab beside a worker does.

func TestMoveToAHostPrefersItsHeirToANewerProcess(t *testing.T) {
	inBubble(t, func(b *bubble) {
		holder, standby := b.node("a"), b.node("b")
		b.acquire(holder, "x")
		go func() { _, _ = standby.Acquire(b.Context(), "x", highlander.AcquireOptions{}) }() // Lookup shows the result
		time.Sleep(time.Minute)
		hooks.NodeOf(b.node("b")).SetIneligible("x", errors.New("no disk"))
		b.acquire(b.node("b"), "other")
		before, err := holder.Lookup(b.Context(), "x")
		suite.Must(b, err)

		suite.Must(b, holder.Move(b.Context(), "x", "b"))
		if after, err := holder.Lookup(b.Context(), "x"); err != nil || after.Next == "" || after.Next != before.Next {
			b.Errorf("the id moves to %q (%v), want the heir %q", after.Next, err, before.Next)
		}
	})
}

func TestMoveToAnIneligibleHostIsRefusedDespiteItsOtherProcess(t *testing.T) {
	inBubble(t, func(b *bubble) {
		holder := b.node("a")
		b.acquire(holder, "x")
		hooks.NodeOf(b.node("b")).SetIneligible("x", errors.New("no disk"))
		time.Sleep(time.Minute)
		b.acquire(b.node("b"), "other")

		if err := holder.Move(b.Context(), "x", "b"); err == nil || !strings.Contains(err.Error(), "fails on b: no disk") {
			b.Errorf("Move returns %v, want the error of the check", err)
		}
	})
}
