package guard

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

// Package tests/platforms/programs has real limits and real runtimes.
func TestNoCgroupIsMadeBelowALimit(t *testing.T) {
	for limit, hides := range map[string]bool{
		"memory.max=536870912":  true,
		"memory.high=536870912": true,
		"cpu.max=200000 100000": true,
		"memory.max=max":        false,
		"cpu.max=max 100000":    false,
		"pids.max=4915":         false, // every unit of systemd has one
	} {
		parent := t.TempDir()
		file, value, _ := strings.Cut(limit, "=")
		suite.Must(t, os.WriteFile(filepath.Join(parent, file), []byte(value+"\n"), 0o644))

		// In an ordinary directory, an attempt fails for lack of cgroup.kill.
		if _, err := makeCgroupIn(parent); os.IsNotExist(err) == hides {
			t.Errorf("with %s, the result is %v", limit, err)
		}
	}
}
