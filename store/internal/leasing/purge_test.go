package leasing

import (
	"encoding/base64"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"highlander/internal/hooks"
)

// The hour and the week of rule Purge in these tests. Each hour takes a few milliseconds longer, and a deletion
// takes several steps.
const (
	testHour   = 200 * time.Millisecond
	testWeek   = retentionHours * testHour
	purgeDelay = testWeek + testWeek/8
)

var (
	keyOfState  = checkpointKey(keyOfX, hooks.MainSlot)
	keyOfCursor = checkpointKey(keyOfX, hooks.JobSlot)
)

func (s *script) startPurger(name string) *actor {
	a := s.startWith(Config{Name: name, Key: name, TTL: ttl, Retention: testWeek})
	a.Advance(a.clock())
	a.Join()
	return a
}

// uses has the node take x, save the given checkpoints by slot, and release x. It returns the lease's token.
func (a *actor) uses(data ...string) uint64 {
	s := a.script
	s.Helper()
	c := a.takes()
	for slot, text := range data {
		a.Save(c.number, hooks.Slot(slot), []byte(text))
	}
	s.advance(100 * time.Millisecond)
	a.childReturns()
	s.advance(100 * time.Millisecond)
	return c.token
}

func (a *actor) takes() *claim {
	a.script.Helper()
	c := a.wants()
	for start := a.script.now; c.token == 0 && a.script.now < start+2*ttl; {
		a.script.advance(100 * time.Millisecond)
	}
	a.script.expect(a.config.Name)
	return c
}

func (a *actor) forgets() {
	a.script.Helper()
	request, err := a.RequestForget("x", Request{})
	if err != nil {
		a.script.Fatal(err)
	}
	a.script.put(request.Record)
}

// forgottenX returns a script whose node has just forgotten x, which has both checkpoints.
func forgottenX(t *testing.T) (*script, *actor) {
	s := newScript(t)
	a := s.startPurger("a")
	a.uses("state", "cursor")
	a.forgets()
	return s, a
}

func (s *script) expectRecordsOfX(want int) {
	s.Helper()
	var found []string
	for _, key := range []string{keyOfX, keyOfState, keyOfCursor} {
		if s.records[key].revision != "" {
			found = append(found, s.value(key))
		}
	}
	if len(found) != want {
		s.Fatalf("after %v x has %d records, want %d: %s", s.now, len(found), want, found)
	}
}

func (s *script) expectState(want string) {
	s.Helper()
	if got := string(s.records[keyOfState].checkpoint.bytes()); got != want {
		s.Fatalf("after %v the checkpoint is %q, want %q", s.now, got, want)
	}
}

// restore replaces all records, and restarts the watches.
func (s *script) restore(backup map[string]Record) {
	s.records = maps.Clone(backup)
	for _, a := range s.actors {
		a.watch(true)
	}
}

func TestForgottenIDIsPurgedAfterAWeek(t *testing.T) {
	s, _ := forgottenX(t)
	s.startPurger("b")
	observer := s.startWith(Config{Name: "o", Key: "o", TTL: ttl, Retention: testWeek})
	s.advance(testWeek)
	s.expectRecordsOfX(3)
	s.advance(purgeDelay - testWeek)
	s.expectRecordsOfX(0)

	hour := s.records[keyOfPurge].id.Purge.Hour
	s.advance(time.Second)
	s.expectRecordsOfX(0)
	if now := s.records[keyOfPurge].id.Purge.Hour; now != hour {
		t.Errorf("the nodes have counted from hour %d to %d, with nothing to delete", hour, now)
	}
	for _, a := range s.actors {
		if id := a.x(); id.topToken != 0 || id.checkpoints[hooks.MainSlot] != nil { // the script itself adds an empty entry
			t.Errorf("%s still remembers x", a.config.Name)
		}
	}
	if marked := len(observer.agenda.changed); marked > 0 {
		t.Errorf("the agenda of a node without a session keeps %d ids", marked)
	}
}

func TestIDThatReturnsRightAfterItsPurgeDoesNotWait(t *testing.T) {
	s, a := forgottenX(t)
	s.advance(purgeDelay)
	s.expectRecordsOfX(0)
	a.wants()
	s.advance(100 * time.Millisecond)
	s.expect("a")
}

func TestIDThatIsNotForgottenStays(t *testing.T) {
	s := newScript(t)
	s.startPurger("a").uses("state")
	s.edit("id/y", `{"id":"y","token":2000000000000,"forgotten":true}`)
	before := s.value(keyOfX)
	s.advance(purgeDelay)
	s.expectRecordsOfX(2)
	if s.value("id/y") != "" || s.value(keyOfX) != before {
		t.Errorf("y is %q, and x is %q", s.value("id/y"), s.value(keyOfX))
	}
}

func TestWeekPassesAcrossRestartsWhateverTheClocks(t *testing.T) {
	s, a := forgottenX(t)
	for day := range 8 {
		s.expectRecordsOfX(3)
		a.frozen = true
		a = s.startPurger(fmt.Sprint("n", day))
		a.zero = a.zero.AddDate(0, day%2*2-1, 0)
		s.advance(23 * testHour)
	}
	s.expectRecordsOfX(0)
}

func TestTokenGrowsAfterAPurgeWhateverTheClock(t *testing.T) {
	s := newScript(t)
	a := s.startPurger("a")
	s.edit("id/y", `{"id":"y","token":2,"forgotten":true}`) // so that the purge record begins with a lower token
	token := a.uses()
	a.forgets()
	s.advance(purgeDelay)
	s.expectRecordsOfX(0)

	a.frozen = true
	b := s.startPurger("b")
	b.zero = time.Unix(0, 0)
	if next := b.uses(); next <= token {
		t.Errorf("the token has gone from %d to %d", token, next)
	}
}

func TestIDIsMarkedOnlyBelowThePurgeRecordsToken(t *testing.T) {
	s := newScript(t)
	a := s.startPurger("a")
	s.edit(keyOfX, `{"id":"x","token":9,"forgotten":true}`)
	s.advance(testHour / 2)
	s.edit(keyOfPurge, `{"token":8,"purge":{"hour":1,"sweeper":"a"}}`)
	s.advance(testHour / 2)
	if a.x().Expiry != (expiry{}) {
		t.Errorf("x is marked: %s", s.value(keyOfX))
	}
}

func TestPausedOrUnreadableRecordsStay(t *testing.T) {
	saved := func(data string) string {
		return fmt.Sprintf(`{"writer":9,"number":1,"data":%q}`, base64.StdEncoding.EncodeToString([]byte(data)))
	}
	for name, c := range map[string]struct{ key, value string }{
		"paused job":             {keyOfState, saved(`{"cron":1,"paused":true}`)},
		"damaged checkpoint":     {keyOfState, `{"writer":`},
		"newer checkpoint":       {keyOfCursor, `{"writer":9,"format":99}`},
		"newer record of the id": {keyOfX, `{"id":"x","token":9,"forgotten":true,"format":99}`},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript(t)
			values := map[string]string{keyOfX: `{"id":"x","token":9,"forgotten":true}`, keyOfState: saved("state"), keyOfCursor: saved("cursor")}
			values[c.key], values["id/y"] = c.value, `{"id":"y","token":9,"forgotten":true}`
			for key, value := range values {
				s.edit(key, value)
			}
			before := s.records[c.key].revision
			s.startPurger("a")
			s.advance(purgeDelay)
			s.expectRecordsOfX(3)
			if s.value("id/y") != "" || s.records[c.key].revision != before {
				t.Errorf("y is %q, and the record to keep is %q", s.value("id/y"), s.value(c.key))
			}
		})
	}
}

func TestPurgeRecordOfANewerFormatStopsThePurge(t *testing.T) {
	s, _ := forgottenX(t)
	s.edit(keyOfPurge, `{"token":9,"format":99}`)
	s.advance(time.Second)
	if !isNewerFormat(s.records[keyOfPurge].unreadable) {
		t.Errorf("the record is replaced by %s", s.value(keyOfPurge))
	}
}

func TestIDOfALiveSessionStays(t *testing.T) {
	s := newScript(t)
	s.edit("node/b-1", `{"node":"b","ttl_ms":600000,"beat":1,"purges":true}`)
	s.edit(keyOfX, `{"id":"x","token":9,"holder":"node/b-1","forgotten":true}`)
	s.startPurger("a")
	s.advance(purgeDelay)
	s.expectRecordsOfX(1)
}

func TestWeekStartsAgainWhenAnIDReturns(t *testing.T) {
	s, a := forgottenX(t)
	s.advance(testWeek / 2)
	a.uses() // the checkpoints keep their marks
	a.forgets()
	s.advance(testWeek)
	s.expectRecordsOfX(3)
	s.advance(purgeDelay - testWeek)
	s.expectRecordsOfX(0)
}

func TestWeekStartsAgainIfAMarkIsVoid(t *testing.T) {
	for name, mark := range map[string]string{
		"the purge record was set back":        `{"token":9,"hour":9000}`,
		"an old node has kept an earlier mark": `{"token":8,"hour":1}`,
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript(t)
			s.edit(keyOfPurge, `{"token":9,"purge":{"hour":200,"sweeper":"b"}}`)
			s.edit(keyOfX, `{"id":"x","token":9,"forgotten":true,"expiry":`+mark+`}`)
			s.startPurger("a")
			s.advance(testWeek)
			s.expectRecordsOfX(1)
			s.advance(purgeDelay - testWeek)
			s.expectRecordsOfX(0)
		})
	}
}

func TestWeekStartsAgainWhenAnOldNodeIsSeen(t *testing.T) {
	s, a := forgottenX(t)
	s.advance(testWeek / 2)
	s.edit("node/old-1", `{"node":"old","ttl_ms":12000,"beat":1}`)
	s.advance(testHour / 10)

	// The next node learns of the old node only from the purge record. An ended session must not hold it up.
	a.frozen = true
	s.edit("node/old-1", `{"node":"old","ttl_ms":12000,"beat":1,"ended":true}`)
	s.edit("id/y", `{"id":"y","token":9,"holder":"node/old-1"}`)
	b := s.startPurger("b")
	s.advance(testWeek)
	s.expectRecordsOfX(3)
	b.frozen = true
	s.startPurger("c")
	s.advance(purgeDelay - testWeek)
	s.expectRecordsOfX(0)
}

func TestNodeThatSleptThroughAPurgeWritesNothingBack(t *testing.T) {
	s := newScript(t)
	a, sleeper := s.startPurger("a"), s.startPurger("b")
	a.uses("state", "cursor")
	sleeper.frozen = true
	a.forgets()
	s.advance(purgeDelay)

	sleeper.frozen = false
	sleeper.watch(false)
	s.advance(time.Second)
	s.expectRecordsOfX(0)
}

func TestPurgedDataDoesNotReplaceLaterData(t *testing.T) {
	s, a := forgottenX(t)
	sleeper := s.startPurger("b")
	s.advance(testWeek * 3 / 4)
	backup := maps.Clone(s.records)
	sleeper.frozen = true
	s.advance(purgeDelay - testWeek*3/4)
	s.expectRecordsOfX(0)
	a.uses("later")

	s.restore(backup)
	s.advance(time.Second)
	s.expectState("later")

	sleeper.frozen = false
	sleeper.watch(false)
	s.advance(time.Second)
	s.expectState("later")
}

func TestIDThatHasReturnedSurvivesABackupInWhichItExpires(t *testing.T) {
	for name, data := range map[string][]string{"seen by a node": nil, "seen in a checkpoint": {"later"}} {
		t.Run(name, func(t *testing.T) {
			s, a := forgottenX(t)
			s.advance(time.Second)
			backup := maps.Clone(s.records)
			a.uses(data...)
			s.restore(backup)
			s.advance(time.Second)
			if data != nil {
				a.frozen = true
				s.startPurger("b")
			}
			s.advance(purgeDelay)
			s.expectRecordsOfX(3)
		})
	}
}

func TestCheckpointThatIsLostIsRestoredBeforeAndAfterItsWeek(t *testing.T) {
	s, a := forgottenX(t)
	s.delete(keyOfState) // not marked yet
	s.advance(time.Second)
	s.expectState("state")

	a.takes()
	s.delete(keyOfState) // still marked, because the lease has not used it
	s.advance(time.Second)
	s.expectState("state")
}

func TestExpiringCheckpointThatTheServerLosesIsRestored(t *testing.T) {
	s, _ := forgottenX(t)
	s.advance(time.Second)
	s.restore(map[string]Record{})
	s.advance(time.Second)
	s.expectState("state")
}

func TestSweepWritesInBatchesUntilAllIsDeleted(t *testing.T) {
	const ids = 3 * purgeBatchSize
	s := newScript(t)
	s.edit(keyOfPurge, `{"token":9,"purge":{"hour":200,"sweeper":"b"}}`)
	for i := range ids {
		s.edit(fmt.Sprint("id/n", i), fmt.Sprintf(`{"id":"n%d","token":9,"forgotten":true,"expiry":{"token":9,"hour":1}}`, i))
	}
	const hour = 10 * time.Second
	for _, name := range []string{"a", "c"} {
		s.startWith(Config{Name: name, Key: name, TTL: ttl, Retention: retentionHours * hour}).Join()
	}
	left := func() (count int) {
		for key := range s.records {
			if strings.HasPrefix(key, "id/n") {
				count++
			}
		}
		return count
	}

	s.advance(hour + 100*time.Millisecond)
	if got := left(); got != ids-purgeBatchSize {
		t.Errorf("%d of %d ids are left after the first batch", got, ids)
	}
	if s.advance(hour / 2); left() != 0 {
		t.Errorf("%d ids are left for the next hour", left())
	}
}

func TestPurgeRecordsTokenNeverFalls(t *testing.T) {
	s := newScript(t)
	s.edit(keyOfPurge, `{"token":99,"purge":{"hour":1,"sweeper":"b"}}`)
	s.edit(keyOfX, `{"id":"x","token":9,"forgotten":true}`)
	s.startPurger("a")
	s.advance(time.Second)
	if got := s.records[keyOfPurge].id; got.Token != 99 || got.Purge.Hour == 1 {
		t.Errorf("the purge record is %s", s.value(keyOfPurge))
	}
}

func TestCheckpointIsDeletedAWeekAfterItsOwnMarkAndBeforeItsID(t *testing.T) {
	s, a := forgottenX(t)
	unmarked := s.value(keyOfState)
	s.advance(testWeek / 2)
	s.edit(keyOfState, unmarked)
	s.advance(testWeek)
	s.expectRecordsOfX(3)

	a.loses = Record.isCheckpoint
	s.advance(purgeDelay - testWeek)
	s.expectRecordsOfX(3)
	a.loses = nil
	s.advance(purgeDelay - testWeek)
	s.expectRecordsOfX(0)
}

func TestNodeDropsOnlyIDsThatItDoesNotNeed(t *testing.T) {
	for name, need := range map[string]func(id *idState){
		"claim":           func(id *idState) { id.waiting = []*claim{{}} },
		"token":           func(id *idState) { id.topToken = 10 },
		"doubt":           func(id *idState) { id.pausedUntil = 2 },
		"lost checkpoint": func(id *idState) { id.checkpoint(hooks.JobSlot, 0).newest.Writer = 1 },
	} {
		id := idTable{}.get(keyOfX, 0)
		if !id.isVoid(9, 1) {
			t.Fatal("an unknown id is needed")
		}
		if need(id); id.isVoid(9, 1) {
			t.Errorf("an id with a %s is dropped", name)
		}
	}
}
