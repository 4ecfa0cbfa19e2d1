package leasing

import (
	"encoding/json"

	"highlander"
)

// failure is the JSON text of a [highlander.Failure], or empty. Like history, it is parsed only when
// it is needed, and keeps idValue comparable.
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

// updated returns the failure that a record has after its holder has reported a condition.
func (f failure) updated(condition highlander.Condition) failure {
	switch {
	case condition.Failure == nil:
		return f
	case condition.Failure.Time.IsZero():
		return ""
	}
	return failure(encodeJSON(condition.Failure))
}

// withoutOutput returns the failure in fewer bytes.
func (f failure) withoutOutput() failure {
	parsed := f.parse()
	if parsed == nil {
		return ""
	}
	parsed.Output = ""
	return failure(encodeJSON(parsed))
}
