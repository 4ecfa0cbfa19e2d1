//go:build unix

package compat

import (
	"testing"
)

func TestJobCheckpointCarriesOver(t *testing.T) {
	forEachUpgrade(t, func(t *testing.T, m *migration) {
		first := m.from.startProgram(t, m.fromURL, "job-checkpoint", "01")
		checkLoadsAndSaves(t, first, "")
		second := m.replaceWithProgram(first, "job-checkpoint", "02")
		checkLoadsAndSaves(t, second, "01")
		third := m.back().replaceWithProgram(second, "job-checkpoint", "03")
		checkLoadsAndSaves(t, third, "02")
	})
}
