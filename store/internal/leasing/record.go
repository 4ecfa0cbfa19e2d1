package leasing

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"

	"highlander"
	"highlander/internal/base/release"
	"highlander/internal/placement"
)

const (
	// SessionPrefix begins the keys of sessions.
	SessionPrefix    = "node/"
	checkpointPrefix = "checkpoint/"
	idPrefix         = "id/"

	// maxValueLen is the longest Record.Value.
	maxValueLen = 4000

	// maxReadLen is the longest value that is parsed. It is far above maxValueLen, so that no value
	// which a node has written counts as damaged.
	maxReadLen = 64 << 10
)

// Record is a decoded store.Record: a session, an id or a checkpoint, as its key says.
type Record struct {
	key, revision string
	session       sessionValue
	id            idValue
	checkpoint    checkpointValue
	isDecoded     bool // the value was read from the store, so it exists even if all its fields are zero

	// unreadable says why the value could not be parsed. The value then has only the fields
	// that decode could salvage.
	unreadable error
}

// sessionValue is what is stored of a session. A node begins a new session when the last one
// has ended or expired.
type sessionValue struct {
	Node    string    `json:"node"`              // Cluster.Node
	Process string    `json:"process,omitempty"` // DeathProver.Process
	Since   time.Time `json:"since"`
	TTL     int64     `json:"ttl_ms"`
	Beat    uint64    `json:"beat"`               // grows with each renewal: see lastRenewal
	Ended   bool      `json:"ended,omitempty"`    // for good
	Closed  bool      `json:"closed,omitempty"`   // it was ended by Close, so its node has not died
	Format  int       `json:"format,omitempty"`   // release.Format; 0 means 1
	Release string    `json:"release,omitempty"`  // release.Name
	Delay   int64     `json:"delay_ms,omitempty"` // Changes.Delay of the node's watch

	// Releases up to 0.3 neither write nor read these.
	Interval int64         `json:"interval_ms,omitempty"` // between renewals while an id names it as its holder; zero on a slow server
	RideOut  int64         `json:"ride_out_ms,omitempty"` // Config.RideOut; in an ended session, only if its children may go on
	RollCall rollCallValue `json:"roll_call,omitzero"`
	Answer   uint64        `json:"answer,omitempty"` // to a roll call: see Node.rollCallAnswer
	Hint     string        `json:"hint,omitempty"`   // highlander.Member.Hint

	// Releases up to 0.6 neither write nor read this.
	Crowd crowdValue `json:"crowd,omitzero"`

	unknown unknownFields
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
	Format   int       `json:"format,omitempty"`    // release.Format; 0 means 1

	// Hints, which the first release drops when it rewrites the record.
	HolderRank placement.Rank `json:"holder_rank,omitzero"`
	HeirRank   placement.Rank `json:"heir_rank,omitzero"`
	Placed     uint64         `json:"placed,omitempty"` // equals Move if placement has asked for that, not an operator
	Busy       uint64         `json:"busy,omitempty"`   // the token of a lease that was pinned when spreading asked for it
	Idle       idleValue      `json:"idle,omitzero"`
	Finished   bool           `json:"finished,omitempty"`  // the holder's child is done
	Failures   int            `json:"failures,omitempty"`  // highlander.IDStatus.Failures
	Forgotten  bool           `json:"forgotten,omitempty"` // an operator has retired the id
	Message    message        `json:"message,omitzero"`
	History    history        `json:"history,omitempty"`
	Failure    failure        `json:"failure,omitempty"`

	unknown unknownFields
}

// idleValue says that the holder which a record names runs no child, as it waits for the end of a pause.
type idleValue struct {
	Token uint64              `json:"token"`        // the value is void in a record with another token
	End   highlander.LeaseEnd `json:"end,omitzero"` // of the holder's lease; zero if that has not begun
}

// setHeir replaces the heir, and withdraws a move that placement has asked for on its behalf.
func (v *idValue) setHeir(key, meta string, r placement.Rank) {
	v.Heir = key
	v.HeirMeta = meta
	v.HeirRank = r
	if v.Move == v.Placed {
		v.Move = 0
	}
	v.Placed = 0
}

func (v *idValue) askForPlacementMove() {
	v.Move = v.Token
	v.Placed = v.Token
}

// recordValue is the value of any kind of record.
type recordValue interface {
	sessionValue | idValue | checkpointValue
}

// unknownFields are the members of a stored JSON object that this release does not know, as
// JSON text with a comma before each. They are written back with the record, as a later release
// may depend on them.
type unknownFields string

// newerFormatError is the error for a record that only a later release can read.
type newerFormatError struct{ format int }

func (e newerFormatError) Error() string {
	return fmt.Sprintf("it has format %d, and this node (release %s) reads up to format %d; upgrade this node", e.format, release.Name(), release.Format)
}

func isNewerFormat(err error) bool { return err != nil && errors.As(err, new(newerFormatError)) }

func (r Record) isSession() bool { return strings.HasPrefix(r.key, SessionPrefix) }

func (r Record) isID() bool { return strings.HasPrefix(r.key, idPrefix) }

func (r Record) isCheckpoint() bool { return strings.HasPrefix(r.key, checkpointPrefix) }

// isEmpty reports whether the record has no value: it is not stored, or is to be deleted.
func (r Record) isEmpty() bool {
	return !r.isDecoded && r.session == sessionValue{} && r.id == idValue{} && r.checkpoint == checkpointValue{}
}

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
