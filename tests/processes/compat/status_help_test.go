//go:build unix

package compat

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// listedStatus is a part of the output of "status --json". It uses none of the product's types, whose
// field names would change together with the output.
type listedStatus struct {
	Problems []struct{ Kind string }
	Pause    struct{ Until time.Time }
	Holders  []struct {
		Node, Next string
		Token      uint64
	}
	Members []struct{ Revision struct{ Name, State string } }
	IDs     []struct{ History []listedEnd }

	text string // the whole output
}

type listedEnd struct{ Node, Reason string }

// awaitStatus waits until the status that the release prints meets a condition, and returns it.
func (r *release) awaitStatus(t *testing.T, url, what string, condition func(listedStatus) bool) (s listedStatus) {
	t.Helper()
	eventually(t, what, func() error {
		text, err := r.run(t, "status", "--json", "--cluster", url)
		if err != nil {
			return err
		}
		s = listedStatus{text: text}
		must(t, json.Unmarshal([]byte(text), &s))
		if !condition(s) {
			return fmt.Errorf("%s prints %s", r.name, text)
		}
		return nil
	})
	return s
}

// awaitStatusText waits until the text of the release's status contains a phrase. The wording may change, so use it
// only for facts that have no JSON field.
func (r *release) awaitStatusText(t *testing.T, url, phrase string) {
	t.Helper()
	eventually(t, "status says "+phrase, func() error {
		text, err := r.run(t, "status", "--cluster", url)
		if err == nil && !strings.Contains(text, phrase) {
			return fmt.Errorf("%s prints %s", r.name, text)
		}
		return err
	})
}

// isOn reports whether the holder of the first id has the given name.
func (s listedStatus) isOn(name string) bool {
	return len(s.Holders) > 0 && strings.HasPrefix(s.Holders[0].Node, name+"#")
}

// hasStandby reports whether a node waits for the first id.
func (s listedStatus) hasStandby() bool { return len(s.Holders) > 0 && s.Holders[0].Next != "" }

func (s listedStatus) hasProblem(kind string) bool {
	return slices.Contains(s.Problems, struct{ Kind string }{kind})
}

func (s listedStatus) hasFields(fields ...string) bool { return hasFields(s.text, fields...) == nil }

func (s listedStatus) hasRevision(name, state string) bool {
	for _, m := range s.Members {
		if m.Revision.Name == name && m.Revision.State == state {
			return true
		}
	}
	return false
}
