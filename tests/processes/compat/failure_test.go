//go:build unix

package compat

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Each of three holders reads the failure that its predecessor has stored, and continues the series.
func TestFailureCarriesOver(t *testing.T) {
	forEachUpgrade(t, func(t *testing.T, m *migration) {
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

// The job has a success, an acknowledged failure, and the output of a run that an operator has stopped.
// The requests come from the release that does not hold the job.
func TestAcknowledgementAndOutputCarryOver(t *testing.T) {
	forEachDirection(t, func(t *testing.T, from, to *release) {
		m, script := newMigration(t, "redis", from, to), filepath.Join(t.TempDir(), "script")
		start := func(r *release, url string) *process {
			return r.start(t, "cron", "--id", jobID, "--cluster", url, "--schedule", leapDay, "--raw-output", "--", "sh", script)
		}
		trigger := func(text string) {
			must(t, os.WriteFile(script, []byte(text), 0o600))
			to.request(t, m.fromURL, "trigger")
		}

		first := start(from, m.fromURL)
		from.awaitJob(t, m.fromURL, "the job has a holder", func(j listedJob) bool { return j.isOn("from") })
		trigger("true")
		from.awaitJob(t, m.fromURL, "a success", func(j listedJob) bool { return j.Counts.Succeeded == 1 })
		trigger("exit 7")
		from.awaitFailure(t, m.fromURL, "from")
		to.request(t, m.fromURL, "reset")
		trigger("echo child started; exec sleep 1000")
		first.awaitReports(t, "child", 1)
		to.request(t, m.fromURL, "stop")
		before := from.awaitJob(t, m.fromURL, "the run ends", func(j listedJob) bool { return j.Counts.Interrupted == 1 })

		// A pause makes the second holder rewrite the state.
		m.replace(first, syscall.SIGTERM, func() *process { return start(to, m.toURL) })
		to.awaitJob(t, m.toURL, "a take-over", func(j listedJob) bool { return j.isOn("to") })
		from.request(t, m.toURL, "pause")
		for _, r := range []*release{from, to} {
			text, err := r.run(t, "cron", "list", "--json", "--cluster", m.toURL)
			must(t, err)
			must(t, hasFields(text, withPrefix("jobs.",
				"last_success string", "acknowledged_at string", "results.acknowledged bool", "results.output string")...))

			after := r.awaitJob(t, m.toURL, "the pause", func(j listedJob) bool { return j.Paused })
			hasSameTimes := after.LastSuccess.Equal(before.LastSuccess) && after.AcknowledgedAt.Equal(before.AcknowledgedAt)
			if !hasSameTimes || !slices.Equal(after.Results, before.Results) {
				t.Errorf("the job was\n%+v\nbut %s now lists\n%+v", before, r.name, after)
			}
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
