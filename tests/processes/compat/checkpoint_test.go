//go:build unix

package compat

import (
	"strings"
	"testing"
)

// largestCheckpoint has 2 KiB that are not valid UTF-8, in hexadecimal.
var largestCheckpoint = strings.Repeat("00fffe0a225c7b80", 256)

func TestCheckpointCarriesOver(t *testing.T) {
	forEachMigration(t, func(t *testing.T, m *migration) {
		first := m.from.startProgram(t, m.fromURL, "checkpoint", largestCheckpoint)
		checkLoadsAndSaves(t, first, "")
		second := m.replaceWithProgram(first, "checkpoint", "01")
		checkLoadsAndSaves(t, second, largestCheckpoint)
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
