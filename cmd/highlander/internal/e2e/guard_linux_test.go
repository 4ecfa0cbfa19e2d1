package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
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

func TestDaemonsOfACrontabEndAtStopAndWithTheLease(t *testing.T) {
	t.Parallel()
	file := writeFile(t, "crontab", `# id: agent
@yearly setsid sleep 1000 &
# id: master
@yearly setsid sleep 1000 &
# id: mixed
# highlander: --timeout 3s
@yearly setsid sleep 1000 & sleep 1000 &
# id: server
# highlander: --drain 0s
@reboot setsid sleep 1000 &
`, 0o600)
	url := deployEmbedded(t).url("a")
	p := start(t, "cron", "--id", "shop", "--file", file, "--cluster", url, "--drain", "1h")
	p.stderr.has("run succeeded", "id=shop/server", "background=running")
	for _, id := range []string{"shop/agent", "shop/master", "shop/mixed"} {
		p.stderr.has("job scheduled", "id="+id)
		command(t, "cron", "trigger", id, "--cluster", url)
		p.stderr.has("run succeeded", "id="+id)
	}
	p.stderr.has("background processes of a run were stopped", "id=shop/mixed")

	command(t, "cron", "stop", "shop/agent", "--cluster", url)
	p.stderr.has("ending a daemon", "id=shop/agent", "name=sleep")
	if n := p.stderr.count("ending a daemon"); n != 1 {
		t.Errorf("%d daemons were ended", n)
	}

	p.signal(syscall.SIGTERM)
	p.exits(0) // long before --drain
	p.stderr.has("ending a daemon", "id=shop/master")
	p.stderr.has("ending a daemon", "id=shop/mixed")
	if n := p.stderr.count("ending a daemon"); n != 3 {
		t.Errorf("%d daemons were ended, want 3: @reboot has none", n)
	}
}
