package leasing

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strings"
	"time"
)

// Record is a decoded store.Record: a session, whose key begins with
// SessionPrefix, or an id. A record with neither is not stored, or is to be deleted.
type Record struct {
	key, revision string
	session       sessionValue
	id            idValue
}

const (
	// SessionPrefix begins the keys of sessions.
	SessionPrefix = "node/"
	idPrefix      = "id/"
)

// sessionValue is what is stored of a session. A node begins a new session when the last one
// has ended or run out.
type sessionValue struct {
	Node    string    `json:"node"`              // Cluster.Node
	Process string    `json:"process,omitempty"` // DeathProver.Process
	Since   time.Time `json:"since"`
	TTL     int64     `json:"ttl_ms"`
	Beat    uint64    `json:"beat"`            // counts the renewals
	Ended   bool      `json:"ended,omitempty"` // for good
}

// idValue is what is stored of an id.
type idValue struct {
	ID       string    `json:"id"`
	Token    uint64    `json:"token"`               // grows with each change of the holder
	Since    time.Time `json:"since"`               // when the holder changed
	Holder   string    `json:"holder,omitempty"`    // key of a session, or "" for nobody
	Meta     string    `json:"meta,omitempty"`      // AcquireOptions.Meta of the holder
	Heir     string    `json:"heir,omitempty"`      // key of the session that is next, or ""
	HeirMeta string    `json:"heir_meta,omitempty"` // AcquireOptions.Meta of the heir
	Move     uint64    `json:"move,omitempty"`      // the token of a lease that somebody wants to be released
}

func (r Record) isSession() bool { return strings.HasPrefix(r.key, SessionPrefix) }

// Encoded is a record as it is stored. It converts to and from store.Record.
type Encoded struct{ Key, Revision, Value string }

// Key returns the key of the record.
func (r Record) Key() string { return r.key }

// Revision returns the revision that was read, or that a write expects.
func (r Record) Revision() string { return r.revision }

// Urgency orders writes: renewals come first, and the end of a session after the releases of
// its leases.
type Urgency int

// The urgencies, the highest first.
const (
	Renewal Urgency = iota
	IDChange
	Cleanup
)

// Urgency returns how urgent it is to write the record.
func (r Record) Urgency() Urgency {
	switch {
	case r.isSession() && r.session.Beat > 0 && !r.session.Ended:
		return Renewal
	case r.isSession():
		return Cleanup
	default:
		return IDChange
	}
}

// Encode returns what is to be stored.
func (r Record) Encode() Encoded {
	encoded := Encoded{Key: r.key, Revision: r.revision}
	var value any = r.id
	switch {
	case r.session == sessionValue{} && r.id == idValue{}:
		return encoded
	case r.isSession():
		value = r.session
	}
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	_ = e.Encode(value) // these types can always be encoded
	encoded.Value = strings.TrimSpace(text.String())
	return encoded
}

// Decode reads a stored record. A value that cannot be parsed was changed by hand: it
// counts as a session that may be alive, or as an id that nobody has.
func Decode(stored Encoded) Record {
	r := Record{key: stored.Key, revision: stored.Revision}
	if stored.Revision == "" {
		return r
	}
	var value any = &r.id
	if r.isSession() {
		value = &r.session
	}
	if json.Unmarshal([]byte(stored.Value), value) != nil { // which may have set some fields
		r.session, r.id = sessionValue{}, idValue{}
	}
	return r
}

// idKey returns the key of an id: the id itself if it is valid in a key, so that people
// find it; otherwise a readable part of it, and its hash.
func idKey(id string) string {
	readable := Slug(id, 60)
	if readable == id {
		return idPrefix + id
	}
	hash := sha256.Sum256([]byte(id))
	return idPrefix + readable + "/" + hex.EncodeToString(hash[:16])
}

// Slug turns a text into a word of a key, with at most so many bytes.
func Slug(text string, most int) string {
	word := strings.Map(func(r rune) rune {
		switch {
		case 'a' <= r && r <= 'z', '0' <= r && r <= '9':
			return r
		case 'A' <= r && r <= 'Z':
			return r - 'A' + 'a'
		}
		return '-'
	}, text)
	if word = strings.Trim(word[:min(len(word), most)], "-"); word == "" {
		return "x"
	}
	return word
}
