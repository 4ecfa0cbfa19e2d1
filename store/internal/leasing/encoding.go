package leasing

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"highlander"
	"highlander/internal/base/release"
)

// Encode converts the record to the form that the server stores. An empty Value in the result deletes the
// record.
func (r Record) Encode() Encoded {
	encoded := Encoded{Key: r.key, Revision: r.revision}
	switch {
	case r.isEmpty():
	case r.isCheckpoint():
		encoded.Value = encodeObject(r.checkpoint, r.checkpoint.unknown)
	case r.isSession():
		encoded.Value = encodeObject(r.session, r.session.unknown)
	default:
		encoded.Value = encodeObject(r.id, r.id.unknown)
		if len(encoded.Value) > maxValueLen {
			encoded.Value = encodeObject(r.id.trimmedToFit(), r.id.unknown)
		}
	}
	return encoded
}

// trimmedToFit drops optional fields until the encoded value fits into maxValueLen: first the failure's
// output, then the history, then the failure. That can be necessary when the id, Meta and HeirMeta are all
// very long.
func (v idValue) trimmedToFit() idValue {
	isTooLong := func() bool { return len(encodeJSON(v)) > maxValueLen }
	if isTooLong() {
		v.Failure = v.Failure.withoutOutput()
	}
	if isTooLong() {
		v.History = ""
		v.Idle.End = highlander.LeaseEnd{}
	}
	if isTooLong() {
		v.Failure = ""
	}
	return v
}

// encodeJSON is like json.Marshal, but does not escape HTML characters, because each escape takes six bytes.
// It returns "" if the value contains a time that JSON cannot encode (after the year 9999, or with a zone
// offset of 24 hours or more). No node writes such a time.
func encodeJSON[T recordValue | *highlander.Failure](value T) string {
	var buffer bytes.Buffer
	encoder := json.NewEncoder(&buffer)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value)
	return strings.TrimSpace(buffer.String())
}

func encodeObject[T recordValue](value T, unknown unknownFields) string {
	text := encodeJSON(value)

	// Drop the unknown fields if they do not fit. A record that is too long could never be written, which
	// would block its id forever.
	if unknown == "" || len(text)+len(unknown) > maxValueLen {
		return text
	}
	return strings.TrimSuffix(text, "}") + string(unknown) + "}"
}

// Decode parses a stored record.
func Decode(stored Encoded) Record {
	r := Record{key: stored.Key, revision: stored.Revision, isDecoded: stored.Revision != ""}
	switch {
	case !r.isDecoded:
	case len(stored.Value) > maxReadLen:
		// Return without calling salvage. A field that salvage keeps could be huge, and a node would write
		// that field back. Such a write can exceed a size limit of the server, which on Redis disconnects all
		// subscribers.
		r.unreadable = fmt.Errorf("it has more than %d bytes", maxReadLen)
		return r
	case r.isSession():
		r.session.unknown, r.unreadable = decodeObject(stored.Value, &r.session, sessionFields)
	case r.isID():
		r.id.unknown, r.unreadable = decodeObject(stored.Value, &r.id, idFields)
		if r.unreadable == nil && r.id.Token == 0 {
			r.unreadable = errors.New("it has no token")
		}
	case r.isCheckpoint():
		r.checkpoint.unknown, r.unreadable = decodeObject(stored.Value, &r.checkpoint, checkpointFields)
		if r.unreadable == nil {
			_, r.unreadable = base64.StdEncoding.DecodeString(r.checkpoint.Data)
		}
	}
	if r.unreadable != nil || max(r.session.Format, r.id.Format, r.checkpoint.Format) > release.Format {
		r.salvage(stored.Value)
	}
	return r
}

var (
	sessionFields    = fieldNames[sessionValue]()
	checkpointFields = fieldNames[checkpointValue]()
	idFields         = fieldNames[idValue]()
)

// fieldNames returns the JSON names of the fields of T.
func fieldNames[T recordValue]() []string {
	var names []string
	for field := range reflect.TypeFor[T]().Fields() {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// decodeObject parses the JSON object in text into *value. It returns the members of the object whose names
// are not among the known names.
func decodeObject[T recordValue](text string, value *T, known []string) (unknownFields, error) {
	// Fast path: a record without unknown fields needs to be parsed only once.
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
		_ = json.Compact(&unknown, members[name]) // cannot fail: Unmarshal has validated the text
	}
	return unknownFields(strings.ToValidUTF8(unknown.String(), "\ufffd")), nil
}

// salvage extracts a few fields from an unreadable record, and discards the rest of the value. It keeps the
// fields that protect a lease that may still be running: an id's holder and token, and a session's node and
// TTL. If the record has a newer format, salvage sets r.unreadable to a newerFormatError.
func (r *Record) salvage(text string) {
	var members map[string]json.RawMessage
	_ = json.Unmarshal([]byte(text), &members) // if text is not a JSON object, all fields stay zero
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
	switch {
	case r.isSession():
		r.session = sessionValue{Node: str("node"), Release: str("release"), TTL: number("ttl_ms")}
	case r.isCheckpoint():
		r.checkpoint = checkpointValue{}
	default:
		r.id = idValue{ID: str("id"), Holder: str("holder"), Token: uint64(number("token"))}
	}
}
