package leasing

import (
	"errors"
	"strings"
	"testing"
	"time"

	"highlander"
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

func (a *actor) save(data string) OperationID { return a.Save(a.x().lease.number, []byte(data)) }

func (a *actor) load() string {
	a.script.Helper()
	done := a.result(a.Load(a.x().lease.number))
	if done.Err != nil {
		a.script.Fatal(done.Err)
	}
	return string(done.Data)
}

func TestDelayedSaveFailsOnceTheNextHolderHasLoaded(t *testing.T) {
	s, a, b := begin(t)
	a.result(a.save("first"))
	a.loses = everything
	late := a.save("late")
	s.advance(2 * ttl)
	s.expect("b")
	if got := b.load(); got != "first" {
		t.Fatalf("b loads %q", got)
	}

	for _, r := range a.lost {
		s.put(r)
	}
	if err := a.result(late).Err; !errors.Is(err, highlander.ErrLeaseLost) {
		t.Errorf("the late save ends with %v", err)
	}
	if got := b.load(); got != "first" {
		t.Errorf("b then loads %q", got)
	}
}

func TestHolderThatSeesAHigherWriterGivesUp(t *testing.T) {
	s, a, _ := begin(t)
	s.edit("checkpoint/x", `{"writer":9000000000000,"number":1}`)
	s.advance(soon)
	if err := a.result(a.save("late")).Err; !errors.Is(err, highlander.ErrConflict) {
		t.Errorf("the save ends with %v", err)
	}
}

func TestStandbyRestoresACheckpointThatTheServerHasLost(t *testing.T) {
	s, a, b := begin(t)
	a.result(a.save("old"))
	backup := s.records["checkpoint/x"]
	a.result(a.save("new"))
	s.actors = s.actors[1:] // a dies in the fail-over
	s.records["checkpoint/x"] = backup
	b.watch(true)
	s.advance(time.Second)

	s.actors = nil // b does not live long either
	c := s.start("c")
	c.wants()
	s.advance(2 * ttl)
	if got := c.load(); got != "new" {
		t.Errorf("c loads %q", got)
	}
}

func TestUnreadableCheckpointIsAnErrorAndNotEmpty(t *testing.T) {
	s := newScript(t)
	s.edit("checkpoint/x", `{"writer":1,"data":"*"}`)
	a := s.start("a")
	a.wants()
	s.advance(time.Second)
	if err := a.result(a.Load(a.x().lease.number)).Err; err == nil || !strings.Contains(err.Error(), "checkpoint/x") {
		t.Errorf("the load ends with %v", err)
	}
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
	s := newScript(t)
	s.edit("checkpoint/x", `{"writer":9000000000000,"number":1,"data":"b2xk"}`) // its clock was ahead
	a := s.start("a")
	a.wants()
	s.advance(time.Second)
	if got := a.load(); got != "old" {
		t.Errorf("a loads %q", got)
	}
}
