package leasing

import (
	"encoding/json"

	"highlander"
	"highlander/internal/base/safeerr"
)

// failure is a [highlander.Failure] as JSON text, or "" for none. Keeping it as text avoids parsing it until
// it is needed, and keeps idValue comparable with ==.
type failure string

func (f failure) MarshalJSON() ([]byte, error) { return []byte(f), nil }

func (f *failure) UnmarshalJSON(text []byte) error {
	*f = failure(text)
	return nil
}

func (f failure) parse() *highlander.Failure {
	var parsed *highlander.Failure
	if f == "" || json.Unmarshal([]byte(f), &parsed) != nil {
		return nil
	}
	return parsed
}

// updated returns the failure to store after the holder has reported its child's condition. Normally
// condition.Failure replaces f. A nil Failure keeps f, and a Failure with a zero Time clears it.
func (f failure) updated(condition highlander.Condition) failure {
	switch {
	case condition.Failure == nil:
		return f
	case condition.Failure.Time.IsZero():
		return ""
	}
	return failure(encodeJSON(condition.Failure))
}

// withoutOutput returns the failure with a mark in place of the child's output, to save space in the record.
func (f failure) withoutOutput() failure {
	parsed := f.parse()
	if parsed == nil {
		return ""
	}
	if parsed.Output != "" {
		parsed.Output = safeerr.NameLog(safeerr.Cut, parsed.Node)
	}
	return failure(encodeJSON(parsed))
}
