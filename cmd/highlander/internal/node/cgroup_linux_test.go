package node

import (
	"os"
	"testing"
	"time"

	"highlander/internal/test/cgroups"
	"highlander/internal/test/suite"
)

// This test limits the whole process, so it must not be parallel. tests/platforms/programs also runs it
// on cgroup v2.
func TestRemedyNamesARealCPULimit(t *testing.T) {
	suite.NeedCI(t)
	group, err := cgroups.LimitCPU(0.05)
	suite.Need(t, "cpu-limit", err)
	t.Cleanup(func() { suite.Must(t, group.Close()) })
	suite.Must(t, group.Add(os.Getpid()))

	const want = "raise the CPU limit (0.05) or ttl"
	s := &starvation{root: os.DirFS("/"), alternatives: " or ttl"}
	for end := time.Now().Add(suite.Timeout); s.remedy() != want; { // this loop uses up the CPU time
		if time.Now().After(end) {
			t.Fatalf("got the remedy %q, want %q", s.remedy(), want)
		}
	}
}
