//go:build unix

package compat

import "testing"

// The deploy that changes Highlander's release also brings a broken program.
func TestBadRevisionYieldsToTheOtherRelease(t *testing.T) {
	forEachDirection(t, func(t *testing.T, from, to *release) {
		m := newMigration(t, "redis", from, to)
		serve := func(r *release, url, revision, script string) *process {
			return r.start(t, "serve", "--id", jobID, "--cluster", url, "--revision", revision, "--", "sh", "-c", script)
		}

		good := serve(from, m.fromURL, "good", "echo child started; exec sleep 1000")
		good.awaitReports(t, "child", 1)
		serve(to, m.toURL, "bad", "exit 7")
		good.awaitReports(t, "child", 2)

		for _, r := range []*release{from, to} {
			r.awaitStatus(t, m.fromURL, "the trial has failed", func(s listedStatus) bool {
				hasStates := s.hasRevision("good", "passed") && s.hasRevision("bad", "failed")
				return hasStates && s.isOn("from") && s.hasProblem("bad revision")
			})
		}
	})
}
