//go:build unix

package compat

import (
	"encoding/json"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Each of three holders reads the failure that its predecessor has stored, and continues the series.
func TestFailureCarriesOver(t *testing.T) {
	forEachUpgrade(t, v03, func(t *testing.T, m *migration) {
		start := func(r *release, url string) *process {
			return r.start(t, "cron", "--id", jobID, "--cluster", url, "--schedule", leapDay, "--", "sh", "-c", "echo disk full; exit 7")
		}
		fail := func(r *release, url, node string, inRow int) listedFailure {
			r.request(t, url, "trigger")
			f := r.awaitFailure(t, url, node)
			if f.InRow != inRow || f.ExitCode != 7 || !strings.Contains(f.Output, "disk full") || f.Error == "" ||
				f.Time.IsZero() || f.Tick.IsZero() || f.Since.IsZero() {
				t.Fatalf("%s lists %+v as failure number %d", r.name, f, inRow)
			}
			return f
		}

		holder, name := start(m.from, m.fromURL), "from"
		m.from.awaitJob(t, m.fromURL, "the job has a holder", func(j listedJob) bool { return j.isOn(name) })
		last := fail(m.from, m.fromURL, name, 1)

		for _, next := range []string{"to", "back"} {
			holder = m.replace(holder, syscall.SIGTERM, func() *process { return start(m.to, m.toURL) })
			m.to.awaitJob(t, m.toURL, "a take-over", func(j listedJob) bool { return j.isOn(next) })
			if got := m.to.awaitFailure(t, m.toURL, name); got != last {
				t.Errorf("%s has stored\n%+v\nbut %s lists\n%+v", m.from.name, last, m.to.name, got)
			}

			f := fail(m.to, m.toURL, next, last.InRow+1)
			if !f.Since.Equal(last.Since) {
				t.Errorf("the failures began at %v, but %s says %v", last.Since, m.to.name, f.Since)
			}
			last, name, m = f, next, m.back()
		}
	})
}

// listedFailure is a failure in the output of "status --json". It is not a highlander.Failure, whose
// field names would change together with the stored ones.
type listedFailure struct {
	Time, Tick, Since   time.Time
	Node, Error, Output string
	ExitCode            int `json:"exit_code"`
	InRow               int `json:"in_row"`
}

// awaitFailure waits until the release lists a failure of the job on the node with the given name.
func (r *release) awaitFailure(t *testing.T, url, node string) listedFailure {
	t.Helper()
	var id struct{ Failure listedFailure }
	eventually(t, "a failure on "+node, func() error {
		text, err := r.run(t, "status", "--json", "--check", jobID, "--cluster", url)
		if err != nil {
			return err
		}
		id.Failure = listedFailure{}
		must(t, json.Unmarshal([]byte(text), &id))
		if !strings.HasPrefix(id.Failure.Node, node+"#") {
			return fmt.Errorf("%s lists %s", r.name, text)
		}
		return nil
	})

	f := id.Failure
	f.Time, f.Tick, f.Since = f.Time.UTC(), f.Tick.UTC(), f.Since.UTC() // for comparisons with ==
	return f
}
