package store_test

import (
	"testing"

	"highlander"
)

func TestJobCheckpointReachesTheNextHolderAndNoReport(t *testing.T) {
	inBubble(t, func(b *bubble) {
		first := b.acquire(b.node("a"), "x")
		if err := first.Save(b.Context(), []byte("state")); err != nil {
			b.Fatal(err)
		}
		if err := first.SaveForJob(b.Context(), []byte("cursor")); err != nil {
			b.Fatal(err)
		}
		b.release(first, highlander.Condition{})

		next := b.acquire(b.node("b"), "x")
		if data, err := next.Load(b.Context()); err != nil || string(data) != "state" {
			b.Errorf("Load returns %q, %v", data, err)
		}
		if data, err := next.LoadForJob(b.Context()); err != nil || string(data) != "cursor" {
			b.Errorf("LoadForJob returns %q, %v", data, err)
		}
		if ids := b.inspect().IDs; len(ids) != 1 || string(ids[0].Checkpoint) != "state" {
			b.Errorf("the report has %+v", ids)
		}
	})
}
