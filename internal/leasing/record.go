package leasing

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"highlander/internal/release"
)

const (
	// SessionPrefix begins the keys of sessions.
	SessionPrefix = "node/"
	idPrefix      = "id/"

	// maxValueLen is the longest Record.Value.
	maxValueLen = 4000
)

// Record is a decoded store.Record: a session or an id, as its key says. A record with neither
// value is not stored, or is to be deleted.
type Record struct {
	key, revision string
	session       sessionValue
	id            idValue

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
	Beat    uint64    `json:"beat"`               // counts the renewals
	Ended   bool      `json:"ended,omitempty"`    // for good
	Format  int       `json:"format,omitempty"`   // release.Format; 0 means 1
	Release string    `json:"release,omitempty"`  // release.Name
	Delay   int64     `json:"delay_ms,omitempty"` // Changes.Delay of the node's watch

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

	unknown unknownFields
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
	switch {
	case r.session == sessionValue{} && r.id == idValue{}:
	case r.isSession():
		encoded.Value = encodeObject(r.session, r.session.unknown)
	default:
		encoded.Value = encodeObject(r.id, r.id.unknown)
	}
	return encoded
}

func encodeObject[T sessionValue | idValue](value T, unknown unknownFields) string {
	var buffer bytes.Buffer
	encoder := json.NewEncoder(&buffer)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // these types can always be encoded
	text := strings.TrimSpace(buffer.String())

	// A record that is too long could never be written, and the id would be stuck.
	if unknown == "" || len(text)+len(unknown) > maxValueLen {
		return text
	}
	return strings.TrimSuffix(text, "}") + string(unknown) + "}"
}

// Decode parses a stored record.
func Decode(stored Encoded) Record {
	r := Record{key: stored.Key, revision: stored.Revision}
	switch {
	case stored.Revision == "":
	case r.isSession():
		r.session.unknown, r.unreadable = decodeObject(stored.Value, &r.session, sessionFields)
	case r.isID():
		r.id.unknown, r.unreadable = decodeObject(stored.Value, &r.id, idFields)
		if r.unreadable == nil && r.id.Token == 0 {
			r.unreadable = errors.New("it has no token")
		}
	}
	if r.unreadable != nil || max(r.session.Format, r.id.Format) > release.Format {
		r.salvage(stored.Value)
	}
	return r
}

var (
	sessionFields = fieldNames[sessionValue]()
	idFields      = fieldNames[idValue]()
)

// fieldNames returns the JSON names of the fields of T.
func fieldNames[T sessionValue | idValue]() []string {
	var names []string
	for field := range reflect.TypeFor[T]().Fields() {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" {
			names = append(names, name)
		}
	}
	return names
}

func decodeObject[T sessionValue | idValue](text string, value *T, known []string) (unknownFields, error) {
	// Most records have no unknown fields, and are parsed once.
	strict := json.NewDecoder(strings.NewReader(text))
	strict.DisallowUnknownFields()
	if strict.Decode(value) == nil && strict.InputOffset() == int64(len(text)) {
		return "", nil
	}

	var members map[string]json.RawMessage
	if err := json.Unmarshal([]byte(text), &members); err != nil {
		return "", err
	}
	if err := json.Unmarshal([]byte(text), value); err != nil {
		return "", err
	}

	var unknown bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if slices.ContainsFunc(known, func(field string) bool { return strings.EqualFold(field, name) }) {
			continue
		}
		quoted, _ := json.Marshal(name)
		fmt.Fprintf(&unknown, ",%s:", quoted)
		_ = json.Compact(&unknown, members[name]) // it was just parsed
	}
	return unknownFields(strings.ToValidUTF8(unknown.String(), "\ufffd")), nil
}

// salvage replaces the value of an unreadable record by those fields that make a node more
// careful: who may hold the id, its token, and how long a session may be silent.
func (r *Record) salvage(text string) {
	var members map[string]json.RawMessage
	_ = json.Unmarshal([]byte(text), &members) // if it is no object, nothing is salvaged
	str := func(name string) (s string) {
		_ = json.Unmarshal(members[name], &s)
		return s
	}
	number := func(name string) int64 {
		n, err := strconv.ParseInt(strings.Trim(string(members[name]), `"`), 10, 64)
		if err != nil {
			return 0
		}
		return max(n, 0)
	}

	if format := int(number("format")); format > release.Format {
		r.unreadable = newerFormatError{format}
	}
	if r.isSession() {
		r.session = sessionValue{Node: str("node"), Release: str("release"), TTL: number("ttl_ms")}
	} else {
		r.id = idValue{ID: str("id"), Holder: str("holder"), Token: uint64(number("token"))}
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
