package engine

import (
	"errors"
	"testing"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

var errDisk = hooks.DiskError{Err: errors.New("no space left on device")}

func TestOnlyABackOffBecauseOfTheDiskMovesTheSet(t *testing.T) {
	d := make(diskErrors, 1)
	d.observe(highlander.Event{Kind: highlander.EventFailed, Err: errDisk})
	d.observe(highlander.Event{Kind: highlander.EventBackoff, Err: errors.New("the server refuses the record")})
	if len(d) > 0 {
		t.Errorf("the holder gets %v", <-d)
	}
}

func TestSetLeavesABadDiskOnlyForAnotherNodeAndNotTooOften(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		h := &nameHolder{group: &group{set: w.serve("a", same).Set}}
		expect := func(when string, moves bool) {
			if err := h.leaveBadDisk(t.Context(), errDisk); (err != nil) != moves {
				t.Errorf("%s, the result is %v", when, err)
			}
		}
		expect("without a standby", false)
		w.serve("b", same)
		expect("with a standby", true)
		expect("right after a move", false)
		time.Sleep(handOverInterval)
		expect("later", true)
	})
}
