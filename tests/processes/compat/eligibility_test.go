//go:build unix

package compat

import "testing"

// An ineligible node publishes its failed check instead of taking a lease to record the error.
func TestFailedEligibilityCheckIsKnown(t *testing.T) {
	forEachMigration(t, func(t *testing.T, m *migration) {
		m.from.startNode(t, m.fromURL, t.TempDir(), "--only-if", "exit 42")
		m.to.awaitStatusText(t, m.fromURL, "the eligibility check fails on from: ")
	})
}
