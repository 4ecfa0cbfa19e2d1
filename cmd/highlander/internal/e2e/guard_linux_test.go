package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"highlander/cmd/highlander/internal/guard/guardproc"
)

// The memory of a guard depends on this: see package guardproc.
func TestGuardStartsBeforeOtherPackagesAreInitialized(t *testing.T) {
	t.Parallel()
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	must(t, err)
	defer func() { _ = null.Close() }()
	guard := exec.Command(binary(t), guardproc.GuardMode)
	guard.Env = append(os.Environ(), "GODEBUG=inittrace=1", "GORACE=atexit_sleep_ms=0")
	guard.ExtraFiles = []*os.File{null, null, null} // as if highlander had died
	trace, err := guard.CombinedOutput()
	must(t, err)

	allocated := 0
	for line := range strings.Lines(string(trace)) {
		var name string
		var start, took float64
		var bytes int
		if _, err := fmt.Sscanf(line, "init %s @%f ms, %f ms clock, %d bytes", &name, &start, &took, &bytes); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		allocated += bytes
	}
	const limit = 50_000 // all packages together take some megabytes
	if allocated == 0 || allocated > limit {
		t.Errorf("packages allocate %d bytes before a guard starts, and %d are allowed:\n%s", allocated, limit, trace)
	}
}

func TestDaemonOfACronJobDiesWithHighlander(t *testing.T) {
	t.Parallel()
	// The daemon speaks once the main process is gone.
	const job = `setsid sh -c 'while kill -0 $0 2>/dev/null; do sleep 0.05; done; echo alone; exec sleep 600' $$ &`
	p := start(t, "cron", "--id", "daemon", "--schedule", "@every 1s", "--cluster", patientAlone, "--", "sh", "-c", job)
	p.stdout.next("alone")
	p.signal(os.Kill)
	p.exits(-1) // nobody has the pipes any more
}
