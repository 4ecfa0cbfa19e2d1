//go:build unix

package compat

import (
	"testing"

	"highlander/internal/test/suite"
)

func TestJobCheckpointCarriesOver(t *testing.T) {
	forEachUpgrade(t, v03, func(t *testing.T, m *migration) {
		first := m.from.startProgram(t, m.fromURL, "job-checkpoint", "01")
		checkLoadsAndSaves(t, first, "")
		second := m.replaceWithProgram(first, "job-checkpoint", "02")
		checkLoadsAndSaves(t, second, "01")
		third := m.back().replaceWithProgram(second, "job-checkpoint", "03")
		checkLoadsAndSaves(t, third, "02")
	})
}

// Release 0.2 has no checkpoint for the runs of a job, and has to keep that of a later release.
func TestJobCheckpointSurvivesARollback(t *testing.T) {
	suite.NeedSoak(t)
	forEachMigrationOf(t, []*release{v02}, func(t *testing.T, m *migration) {
		var first *process
		if m.from == current {
			first = m.from.startProgram(t, m.fromURL, "job-checkpoint", "01")
		} else { // the old release creates the job, and the rollback follows the upgrade
			creator := m.from.startProgram(t, m.fromURL, "job")
			creator.awaitReports(t, "tick", 1)
			first = m.replaceWithProgram(creator, "job-checkpoint", "01")
			m = m.back()
		}
		old := m.to

		// Load fails while an embedded cluster has a coordinator of 0.2. Such a run reports nothing,
		// and the next tick tries again.
		checkLoadsAndSaves(t, first, "")
		before := old.awaitJob(t, m.fromURL, "a successful run", func(j listedJob) bool { return j.Counts.Succeeded > 0 })

		second := m.replaceWithProgram(first, "job")
		second.awaitReports(t, "tick", 2)

		m = m.back()
		third := m.replaceWithProgram(second, "job-checkpoint", "02")
		checkLoadsAndSaves(t, third, "01")

		after := old.awaitJob(t, m.toURL, "the old release reads the state", func(listedJob) bool { return true })
		if !after.Since.Equal(before.Since) {
			t.Errorf("the first deploy was at %v, and is now at %v", before.Since, after.Since)
		}
		checkTicksAreCounted(t, after)
	})
}
