//go:build unix

package compat

import (
	"strings"
	"testing"
)

func TestCheckpointCarriesOver(t *testing.T) {
	// In hexadecimal: the 2 KiB that 0.2 allows, and not valid UTF-8.
	largest := strings.Repeat("00fffe0a225c7b80", 256)

	forEachMigration(t, v02, func(t *testing.T, m *migration) {
		first := m.from.startProgram(t, m.fromURL, "checkpoint", largest)
		checkLoadsAndSaves(t, first, "")
		second := m.replaceWithProgram(first, "checkpoint", "01")
		checkLoadsAndSaves(t, second, largest)
		third := m.back().replaceWithProgram(second, "checkpoint", "02")
		checkLoadsAndSaves(t, third, "01")
	})
}

// checkLoadsAndSaves checks what a program loads first, and waits until it has saved.
func checkLoadsAndSaves(t *testing.T, p *process, want string) {
	t.Helper()
	if got := p.awaitReports(t, "loaded", 1)[0]; got != want {
		t.Fatalf("loaded %d bytes (%.32s), want %d (%.32s)", len(got)/2, got, len(want)/2, want)
	}
	p.awaitReports(t, "saved", 1)
}
