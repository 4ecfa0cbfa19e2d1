package leasing

import (
	"fmt"
	"testing"
	"time"
)

func TestHolderThatPollsHasTimeToRestoreItsRecord(t *testing.T) {
	s := newScript(t)
	a := s.start("a")
	a.delay = 2 * time.Second
	a.watch(false)
	a.wants()
	s.advance(4 * time.Second)
	s.delete("id/x")
	a.watchHangs = true
	s.start("c").wants()
	s.advance(a.delay)
	a.watchHangs = false
	s.advance(time.Second)
	s.expect("a")
}

func TestHeirThatPollsGoesFirst(t *testing.T) {
	s, _, b := begin(t)
	b.delay = time.Second
	b.watch(false)
	c := s.start("c")
	c.wants()
	s.advance(4 * time.Second)
	s.actors = s.actors[1:] // a dies
	b.watchHangs = true
	c.HandleDeathProof("a", true)
	s.advance(b.delay)
	b.watchHangs = false
	s.advance(soon)
	s.expect("b")
}

func TestPausesAreReportedWithTheirEnd(t *testing.T) {
	s, a, b := begin(t)
	a.frozen = true
	s.delete("id/x")
	s.advance(soon)
	if len(b.paused) == 0 || b.paused[0].ID != "x" || b.paused[0].Until.Sub(b.clock()).Round(time.Second) != ttl {
		t.Errorf("after a delete: %+v", b.paused)
	}

	b.paused = nil
	b.watch(true)
	s.advance(soon)
	if len(b.paused) != 1 || b.paused[0].ID != "" || b.paused[0].Until.Sub(b.clock()).Round(time.Second) != ttl {
		t.Errorf("after a fail-over: %+v", b.paused)
	}
}

func TestTTLOfADeletedSessionStillCounts(t *testing.T) {
	s := newScript(t)
	a, b := s.startWith(Config{Name: "a", Key: "a", TTL: 3 * ttl}), s.start("b")
	a.wants()
	s.advance(time.Second)
	b.wants()
	s.advance(time.Second)
	a.frozen = true
	s.delete("node/a-1")
	s.advance(soon)
	s.delete("id/x")
	s.advance(4 * ttl)
	s.expect("b")
}

func TestShortLivedNodesLeaveFewRecords(t *testing.T) {
	s := newScript(t)
	for i := range 20 {
		s.actors = nil
		a := s.start(fmt.Sprint("a", i))
		a.wants()
		s.advance(watchPause + soon)
		s.expect(a.config.Name)
		a.Close()
		s.advance(soon)
	}
	if len(s.records) > 2 {
		t.Errorf("there are %d records", len(s.records))
	}
}

func TestPollingNodeNoticesARestoreAmongOrdinaryChanges(t *testing.T) {
	s, _, b := begin(t)
	b.delay = 250 * time.Millisecond
	b.watch(false)
	backup := s.value("node/a-1")
	s.advance(ttl)
	s.edit("node/a-1", backup)
	s.advance(soon)
	if len(b.paused) != 1 {
		t.Errorf("pauses: %+v", b.paused)
	}
}

// The session of a dead node keeps its beat, so only the loss of its end reveals the restore.
func TestNodeNoticesARestoreThatRevivesASession(t *testing.T) {
	s, _, b := begin(t)
	s.actors = s.actors[1:] // a dies
	s.advance(soon)
	backup := s.value("node/a-1")
	s.advance(ttl + time.Second)
	s.expect("b")

	b.watchHangs = true
	s.edit("node/a-1", backup)
	b.watch(false)
	b.watchHangs = false
	s.advance(soon)
	if len(b.paused) != 1 {
		t.Errorf("pauses: %+v", b.paused)
	}
}

func TestShortLivedNodeDeletesOldSessionsThoughAPeerIsSilent(t *testing.T) {
	s, a, _ := begin(t)
	a.Close()
	s.actors = s.actors[:1] // b dies
	s.advance(soon)
	s.actors = nil
	s.advance(MaxTTL + time.Second)

	s.start("c").Acquire(Want{ID: "other"})
	s.advance(time.Second)
	if _, ok := s.records["node/a-1"]; ok {
		t.Error("the session of a is still stored")
	}
}
