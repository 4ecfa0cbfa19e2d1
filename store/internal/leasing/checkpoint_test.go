package leasing

import (
	"errors"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

// result lets time pass, and returns the result of an operation.
func (a *actor) result(op OperationID) Completion {
	a.script.Helper()
	a.script.advance(soon)
	done, ok := a.completed[op]
	if !ok {
		a.script.Fatal("the operation has not completed")
	}
	return done
}

func (a *actor) save(slot hooks.Slot, data string) OperationID {
	return a.Save(a.x().lease.number, slot, []byte(data))
}

func (a *actor) load(slot hooks.Slot) string {
	a.script.Helper()
	done := a.result(a.Load(a.x().lease.number, slot))
	if done.Err != nil {
		a.script.Fatal(done.Err)
	}
	return string(done.Data)
}

// inEachSlot runs a test for each checkpoint of the id x, with the key of its record.
func inEachSlot(t *testing.T, test func(t *testing.T, slot hooks.Slot, key string)) {
	t.Run("main", func(t *testing.T) { test(t, hooks.MainSlot, "checkpoint/x") })
	t.Run("job", func(t *testing.T) { test(t, hooks.JobSlot, "checkpoint/x/job") })
}

func TestDelayedSaveFailsOnceTheNextHolderHasLoaded(t *testing.T) {
	inEachSlot(t, func(t *testing.T, slot hooks.Slot, _ string) {
		s, a, b := begin(t)
		a.result(a.save(slot, "first"))
		a.loses = everything
		late := a.save(slot, "late")
		s.advance(2 * ttl)
		s.expect("b")
		if got := b.load(slot); got != "first" {
			t.Fatalf("b loads %q", got)
		}

		for _, r := range a.lost {
			s.put(r)
		}
		if err := a.result(late).Err; !errors.Is(err, highlander.ErrLeaseLost) {
			t.Errorf("the late save ends with %v", err)
		}
		if got := b.load(slot); got != "first" {
			t.Errorf("b then loads %q", got)
		}
	})
}

func TestHolderThatSeesAHigherWriterGivesUp(t *testing.T) {
	inEachSlot(t, func(t *testing.T, slot hooks.Slot, key string) {
		s, a, _ := begin(t)
		s.edit(key, `{"writer":9000000000000,"number":1}`)
		s.advance(soon)
		if err := a.result(a.save(slot, "late")).Err; !errors.Is(err, highlander.ErrConflict) {
			t.Errorf("the save ends with %v", err)
		}
	})
}

func TestStandbyRestoresACheckpointThatTheServerHasLost(t *testing.T) {
	inEachSlot(t, func(t *testing.T, slot hooks.Slot, key string) {
		s, a, b := begin(t)
		a.result(a.save(slot, "old"))
		backup := s.records[key]
		a.result(a.save(slot, "new"))
		s.actors = s.actors[1:] // a dies in the fail-over
		s.records[key] = backup
		b.watch(true)
		s.advance(time.Second)

		s.actors = nil // b does not live long either
		c := s.start("c")
		c.wants()
		s.advance(2 * ttl)
		if got := c.load(slot); got != "new" {
			t.Errorf("c loads %q", got)
		}
	})
}

func TestUnreadableCheckpointIsAnErrorAndNotEmpty(t *testing.T) {
	inEachSlot(t, func(t *testing.T, slot hooks.Slot, key string) {
		s := newScript(t)
		s.edit(key, `{"writer":1,"data":"*"}`)
		a := s.start("a")
		a.wants()
		s.advance(time.Second)
		if err := a.result(a.Load(a.x().lease.number, slot)).Err; err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("the load ends with %v", err)
		}
	})
}

func TestChildWithoutACheckpointWritesNone(t *testing.T) {
	s, a, _ := begin(t)
	a.childReturns()
	s.advance(ttl)
	if _, stored := s.records["checkpoint/x"]; stored {
		t.Error("there is a checkpoint")
	}
}

func TestTokenIsAboveTheWriterOfACheckpointWhoseIDWasDeleted(t *testing.T) {
	inEachSlot(t, func(t *testing.T, slot hooks.Slot, key string) {
		s := newScript(t)
		s.edit(key, `{"writer":9000000000000,"number":1,"data":"b2xk"}`) // its clock was ahead
		a := s.start("a")
		a.wants()
		s.advance(time.Second)
		if got := a.load(slot); got != "old" {
			t.Errorf("a loads %q", got)
		}
	})
}

func TestStandbyRestoresACheckpointThatIsMissingFromANewWatch(t *testing.T) {
	inEachSlot(t, func(t *testing.T, slot hooks.Slot, key string) {
		s, a, b := begin(t)
		a.result(a.save(slot, "kept"))
		want := s.value(key)
		delete(s.records, key)
		b.watch(true)
		s.advance(time.Second)
		if got := s.value(key); got != want {
			t.Errorf("the record is %q, want %q", got, want)
		}
	})
}

func TestPendingSaveDoesNotDelayTheOtherSlot(t *testing.T) {
	s, a, _ := begin(t)
	a.loses = func(r Record) bool { return r.key == "checkpoint/x/job" }
	pending := a.save(hooks.JobSlot, "cursor")
	a.result(a.save(hooks.MainSlot, "state"))

	a.Abandon(a.x().lease.number, pending)
	a.loses = nil
	s.advance(ttl)
	if _, stored := s.records["checkpoint/x/job"]; stored {
		t.Error("the abandoned save was repeated")
	}
	if got := a.load(hooks.MainSlot); got != "state" {
		t.Errorf("a loads %q", got)
	}
}

func TestCheckpointKeysAreUnambiguous(t *testing.T) {
	for _, id := range []string{"x", "job", "x/job", "job/job", strings.Repeat("x", highlander.MaxIDLen)} {
		for slot := range hooks.NumSlots {
			key := checkpointKey(idKey(id), slot)
			if gotKey, gotSlot := parseCheckpointKey(key); gotKey != idKey(id) || gotSlot != slot || len(key) > 200 {
				t.Errorf("%s, for slot %d of %q, is read as slot %d of %s", key, slot, id, gotSlot, gotKey)
			}
		}
	}
}

// restartEmpty deletes all records, and starts a node that takes x before the others reconnect.
func (s *script) restartEmpty() (early *actor, reconnect func()) {
	s.Helper()
	old := s.actors
	s.actors = nil
	clear(s.records)
	early = s.start("early")
	early.wants()
	s.advance(2 * time.Second)
	s.expect("early")

	return early, func() {
		for _, a := range old {
			if c := a.x().lease; c != nil {
				a.Release(c.number) // the script allows no second child
			}
			a.watch(true)
		}
		s.actors = append(s.actors, old...)
		s.advance(time.Second)
	}
}

func TestSavedDataOutranksWhatDescendsFromNothing(t *testing.T) {
	inEachSlot(t, func(t *testing.T, slot hooks.Slot, _ string) {
		s, a, _ := begin(t)
		a.result(a.save(slot, "paused"))
		early, reconnect := s.restartEmpty()
		early.load(slot)
		early.result(early.save(slot, "fresh"))
		reconnect()

		if err := early.result(early.save(slot, "tick")).Err; !errors.Is(err, errRestored) {
			t.Errorf("the save after the restore ends with %v", err)
		}
		if got := early.load(slot); got != "paused" {
			t.Errorf("the new holder loads %q", got)
		}
		if err := early.result(early.save(slot, "resumed")).Err; err != nil || early.load(slot) != "resumed" {
			t.Errorf("the save after the second load ends with %v", err)
		}
	})
}

// A backup has an earlier writer than what was saved after the loss.
func TestDataFromABackupOutranksWhatDescendsFromNothing(t *testing.T) {
	inEachSlot(t, func(t *testing.T, slot hooks.Slot, key string) {
		s, a, _ := begin(t)
		a.result(a.save(slot, "paused"))
		backup := s.value(key)
		early, _ := s.restartEmpty()
		early.load(slot)
		early.result(early.save(slot, "fresh"))

		s.edit(key, backup)
		s.advance(soon)
		if got := early.load(slot); got != "paused" {
			t.Errorf("the new holder loads %q", got)
		}
	})
}

func TestCheckpointWithoutAnOriginOutranksNothing(t *testing.T) {
	inEachSlot(t, func(t *testing.T, slot hooks.Slot, key string) {
		s, _, _ := begin(t)
		s.edit(key, `{"writer":5,"number":1,"data":"b2xk"}`) // as release 0.2 writes it
		s.advance(soon)
		early, reconnect := s.restartEmpty()
		early.load(slot)
		reconnect()
		if got := early.load(slot); got != "old" {
			t.Errorf("the new holder loads %q", got)
		}
	})
}

func TestEmptyCheckpointIsNotRestoredOverSavedData(t *testing.T) {
	inEachSlot(t, func(t *testing.T, slot hooks.Slot, _ string) {
		s, a, _ := begin(t)
		a.load(slot)
		early, reconnect := s.restartEmpty()
		early.result(early.save(slot, "first"))
		reconnect()
		if got := early.load(slot); got != "first" {
			t.Errorf("the new holder loads %q", got)
		}
	})
}

func TestEmptySaveClearsACheckpointForNodesThatMissedIt(t *testing.T) {
	inEachSlot(t, func(t *testing.T, slot hooks.Slot, _ string) {
		s, a, b := begin(t)
		a.result(a.save(slot, "old"))
		b.watchHangs = true
		a.result(a.save(slot, ""))
		b.watchHangs = false
		b.watch(false)
		a.childReturns()
		s.advance(time.Second)
		if got := b.load(slot); got != "" {
			t.Errorf("b loads %q", got)
		}
	})
}

// Earlier holders must still find a higher token in the restored record.
func TestRestoreKeepsTheWriterAndTheNumber(t *testing.T) {
	inEachSlot(t, func(t *testing.T, slot hooks.Slot, key string) {
		s, a, _ := begin(t)
		a.result(a.save(slot, "old"))
		want := s.records[key].checkpoint
		early, reconnect := s.restartEmpty()
		early.result(early.save(slot, "one"))
		early.result(early.save(slot, "two"))
		want.Writer, want.Number = early.x().lease.token, 2
		reconnect()

		restored := s.records[key]
		s.advance(ttl)
		if restored.checkpoint != want || s.records[key] != restored {
			t.Errorf("the record is %+v and then %+v, want %+v", restored.checkpoint, s.records[key].checkpoint, want)
		}
	})
}

func TestObserverDoesNotKeepADeletedCheckpoint(t *testing.T) {
	s := newScript(t)
	observer := s.start("observer")
	s.edit("checkpoint/x", `{"writer":5,"number":1,"data":"b2xk"}`)
	s.delete("checkpoint/x")
	s.advance(soon)
	a := s.start("a")
	a.wants()
	s.advance(time.Second)
	a.result(a.save(hooks.MainSlot, "new"))
	if got := string(observer.x().checkpoints[hooks.MainSlot].newest.bytes()); got != "new" {
		t.Errorf("the observer shows %q", got)
	}
}

func TestFirstSaveIsRestoredOverARecordThatHasLostIt(t *testing.T) {
	s, a, b := begin(t)
	a.load(hooks.MainSlot)
	blank := s.records["checkpoint/x"]
	b.watchHangs = true
	a.result(a.save(hooks.MainSlot, "first"))
	a.childReturns()
	s.advance(soon)

	a.frozen = true
	s.records["checkpoint/x"] = blank
	b.watch(false)
	b.watchHangs = false
	s.advance(time.Second)
	b.load(hooks.MainSlot)
	b.result(b.save(hooks.MainSlot, "from nothing"))

	a.frozen = false
	s.advance(time.Second)
	if data := b.load(hooks.MainSlot); data != "first" {
		t.Errorf("the holder loads %q", data)
	}
}
