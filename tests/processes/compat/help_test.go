package compat

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

var must = suite.Must

// eventually calls check until it succeeds. The pauses grow, because many checks start a process.
func eventually(t *testing.T, what string, check func() error) {
	t.Helper()
	deadline := time.Now().Add(suite.Timeout)
	for pause := 20 * time.Millisecond; ; pause = min(2*pause, 250*time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: %v", what, err)
		}
		time.Sleep(pause)
	}
}

// containsAll returns an error that lists the elements of want that are not in got.
func containsAll(got, want []string) error {
	missing := slices.DeleteFunc(slices.Clone(want), func(s string) bool { return slices.Contains(got, s) })
	if len(missing) > 0 {
		return fmt.Errorf("%q missing from %q", missing, got)
	}
	return nil
}

// hasFields checks that a JSON text has fields, each given with its path and the Go type that
// it decodes to, as in "holders.token float64". The elements of an array have the array's path.
func hasFields(text string, want ...string) error {
	fields, err := fieldsOf(text)
	if err != nil {
		return err
	}
	return containsAll(fields, want)
}

// fieldsOf returns the fields of a JSON text, in the notation of hasFields.
func fieldsOf(text string) ([]string, error) {
	var root map[string]any
	if err := json.Unmarshal([]byte(text), &root); err != nil {
		return nil, fmt.Errorf("%q: %w", text, err)
	}
	var fields []string
	var walk func(path string, value any)
	walk = func(path string, value any) {
		switch value := value.(type) {
		case map[string]any:
			for name, field := range value {
				walk(path+"."+name, field)
			}
		case []any:
			for _, element := range value {
				walk(path, element)
			}
		default:
			fields = append(fields, fmt.Sprintf("%s %T", path[1:], value))
		}
	}
	walk("", root)
	slices.Sort(fields)
	return slices.Compact(fields), nil
}

func withPrefix(prefix string, texts ...string) []string {
	prefixed := make([]string, len(texts))
	for i, text := range texts {
		prefixed[i] = prefix + text
	}
	return prefixed
}
