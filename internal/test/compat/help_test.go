package compat

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"
)

// safetyNet is when a test gives up. Nothing is expected to take as long.
const safetyNet = 90 * time.Second

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually calls check until it succeeds.
func eventually(t *testing.T, what string, check func() error) {
	t.Helper()
	deadline := time.Now().Add(safetyNet)
	for {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: %v", what, err)
		}
		time.Sleep(20 * time.Millisecond)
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
	var root map[string]any
	if err := json.Unmarshal([]byte(text), &root); err != nil {
		return fmt.Errorf("%q: %w", text, err)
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
	return containsAll(slices.Compact(fields), want)
}
