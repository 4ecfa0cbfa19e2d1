package leasing

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/internal/base/nodename"
	"highlander/internal/placement"
)

// The records of format 1, as the first release wrote them. Renaming a field breaks this test.
const (
	storedID      = `{"id":"x","token":17,"since":"2026-01-02T03:04:05Z","holder":"node/a-1","meta":"m","heir":"node/b-1","heir_meta":"n","move":17}`
	storedSession = `{"node":"a#1","process":"p","since":"2026-01-02T03:04:05Z","ttl_ms":12000,"beat":3,"ended":true}`
)

func TestFormat1IsReadAndWrittenUnchanged(t *testing.T) {
	for key, value := range map[string]string{"id/x": storedID, "node/a-1": storedSession} {
		r := Decode(Encoded{Key: key, Revision: "1", Value: value})
		if r.unreadable != nil || r.id.unknown != "" || r.session.unknown != "" {
			t.Errorf("%s is read as %+v", key, r)
		}
		if got := r.Encode().Value; got != value {
			t.Errorf("%s is written as %s", key, got)
		}
	}
}

func withField(value, field string) string { return strings.TrimSuffix(value, "}") + "," + field + "}" }

func TestUnknownFieldsOutliveEveryRewrite(t *testing.T) {
	const field = `"priority":7,"zone":{"a":[1,"<"]}`
	s := newScript(t)
	a, b := s.start("a"), s.start("b")
	a.wants()
	s.advance(time.Second)
	s.edit("id/x", withField(s.value("id/x"), field))

	for _, step := range []struct {
		name string
		do   func()
	}{
		{"b becomes the heir", func() { b.wants() }},
		{"a releases", a.childReturns},
		{"a becomes the heir", func() { a.wants() }},
		{"b dies", func() { b.frozen = true; s.edit("node/b-1", withField(s.value("node/b-1"), field)) }},
	} {
		before := s.value("id/x")
		step.do()
		s.advance(ttl + time.Second)
		if after := s.value("id/x"); after == before || !strings.Contains(after, field) {
			t.Fatalf("after %s the record is %s", step.name, after)
		}
	}
	if expired := s.value("node/b-1"); !strings.Contains(expired, field) || !strings.Contains(expired, `"ended":true`) {
		t.Errorf("the expired session is %s", expired)
	}
}

func TestUnknownFieldsNeverMakeARecordTooLong(t *testing.T) {
	r := Decode(Encoded{Key: "id/x", Revision: "1", Value: `{"token":1,"x":"` + strings.Repeat("x", maxValueLen-20) + `"}`})
	if value := r.Encode().Value; len(value) > maxValueLen || !json.Valid([]byte(value)) {
		t.Errorf("the record has %d bytes", len(value))
	}
}

// renewByHand keeps the session of a node that this release cannot run alive for a while.
func (s *script) renewByHand(extra string, d time.Duration) {
	for end := s.now + d; s.now < end; s.advance(ttl / 4) {
		s.edit("node/z-1", fmt.Sprintf(`{"node":"z","ttl_ms":12000,"beat":%d%s}`, s.now, extra))
	}
}

func TestUnreadableIDIsNotFreeWhileItsHolderLives(t *testing.T) {
	for name, test := range map[string]struct{ id, session string }{
		"a field has another type": {`{"id":"x","token":"9000000000000000","holder":"node/z-1"}`, ""},
		"a field is renamed":       {`{"id":"x","fence":17,"holder":"node/z-1"}`, ""},
		"a newer node is there":    {`x:17:node/z-1`, `,"format":2`},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript(t)
			s.edit("id/x", test.id)
			a := s.start("a")
			a.wants()
			s.renewByHand(test.session, 4*ttl)
			s.expect("")
			if last := a.unreadable[len(a.unreadable)-1]; len(a.unreadable) > 2 || last.Key != "id/x" && a.unreadable[0].Key != "id/x" {
				t.Errorf("reported: %v", a.unreadable)
			}

			floor := a.x().topToken
			s.advance(2 * ttl) // the holder is gone
			s.expect("a")
			if token := a.x().lease.token; token <= floor {
				t.Errorf("token %d follows %d", token, floor)
			}
		})
	}
}

func TestDamagedIDHeals(t *testing.T) {
	for _, damage := range []string{`oops`, `{}`, `null`, `[1]`, `{"token":"17"}`, `{"token":"17","holder":"node/a-1"}`, `{"token":17} x`} {
		t.Run(damage, func(t *testing.T) {
			s, a, _ := begin(t)
			s.edit("id/x", damage)
			s.advance(soon)
			if r := s.records["id/x"]; r.unreadable != nil || r.id.Holder != "node/a-1" {
				t.Fatalf("the holder has not restored its record: %+v", r)
			}

			// Nor does a node that never saw the record start while the holder is cut off.
			s.actors = s.actors[:1]
			a.frozen = true
			s.edit("id/x", damage)
			s.start("c").wants()
			s.advance(2 * ttl)
			s.expect("c")
		})
	}
}

func TestNewerFormatIsNeverOverwritten(t *testing.T) {
	s, _, b := begin(t)
	s.edit("id/x", `{"format":2,"id":"x","token":17}`)
	s.edit("node/z-1", `{"format":2,"release":"v9.0.0","node":"z","ttl_ms":12000}`)
	id, session := s.records["id/x"].revision, s.records["node/z-1"].revision
	s.advance(4 * ttl)
	s.expect("")
	if s.records["id/x"].revision != id || s.records["node/z-1"].revision != session {
		t.Error("a record of a newer format was written")
	}
	report := fmt.Sprint(b.unreadable)
	for _, want := range []string{"id/x", "v9.0.0", "format 2", "format 1"} {
		if !strings.Contains(report, want) {
			t.Errorf("%q is missing in %s", want, report)
		}
	}
}

// A record that was read is written back as a record, not as a deletion, and a second rewrite changes nothing.
func FuzzDecode(f *testing.F) {
	for _, seed := range []string{storedID, storedSession, withField(storedID, `"a":[1]`), `{"token":"1"}`, `{"format":2}`, `{"TOKEN":1,"\n":"\u0000"}`, `null`, ``} {
		f.Add(seed)
	}
	f.Add(`{"writer":17,"number":2,"origin":9,"data":"YQ=="}`)
	f.Add(`{"` + strings.Repeat("x", maxValueLen-10) + `":0}`) // its only field is too long to be written back
	f.Add(`{"token":1,"since":"2026-01-02T03:04:05+24:00"}`)
	f.Fuzz(func(t *testing.T, value string) {
		for _, key := range []string{"id/x", "node/a-1", "checkpoint/x"} {
			r := Decode(Encoded{Key: key, Revision: "1", Value: value})
			hasImpossibleTime := encodeJSON(r.id) == "" || encodeJSON(r.session) == ""
			if r.unreadable != nil || hasImpossibleTime {
				continue
			}
			encoded := r.Encode()
			if again := Decode(encoded); again.unreadable != nil || again.Encode() != encoded {
				t.Errorf("%s: %s is written as %q, which is read as %+v", key, value, encoded.Value, again)
			}
		}
	})
}

func TestLongestRecordFits(t *testing.T) {
	quotes := func(n int) string { return strings.Repeat(`"`, n) } // each takes two bytes
	key := SessionPrefix + strings.Repeat("n", 60) + "-0123456789abcdef-1000000"
	r := placement.Rank{Priority: math.MinInt64, Last: true, Failed: true, Spread: true}
	value := idValue{
		ID: quotes(highlander.MaxIDLen), Token: math.MaxUint64, Move: math.MaxUint64, Placed: math.MaxUint64, Busy: math.MaxUint64, Since: time.Now(),
		Holder: key, Meta: quotes(highlander.MaxMetaLen), HolderRank: r,
		Heir: key, HeirMeta: quotes(highlander.MaxMetaLen), HeirRank: r,
		Finished: true, Failures: math.MaxInt, Forgotten: true,
		Message: message{Nonce: math.MaxUint32, Text: quotes(highlander.MaxMessageLen)},
	}
	for range highlander.MaxHistory {
		value.History = value.History.with(highlander.LeaseEnd{Time: time.Now(), Node: quotes(nodename.MaxLen), Reason: highlander.ReasonUnhealthy})
	}
	if size := len(Record{key: "id/x", id: value}.Encode().Value); size > maxValueLen {
		t.Errorf("the record has %d bytes", size)
	}
}
