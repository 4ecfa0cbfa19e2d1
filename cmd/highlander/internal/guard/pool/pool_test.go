//go:build linux

package pool

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"highlander/cmd/highlander/internal/guard"
	"highlander/internal/sys/proc"
)

// backgrounds are ways to leave the script in $1 running, and to exit with 3.
var backgrounds = map[string]string{
	"ampersand":               `sh -c "$1" & exit 3`,
	"as under dash":           `sh -c "$1" & >/dev/null; exit 3`, // how dash reads `work &>/dev/null`
	"nohup":                   `nohup sh -c "$1" & exit 3`,
	"setsid":                  `setsid sh -c "$1" & exit 3`,
	"double fork":             `(setsid sh -c 'sh -c "$0" &' "$1" &); exit 3`,
	"child of a daemon":       `setsid sh -c 'trap : TERM; sh -c "$0"; exit' "$1" & exit 3`,
	"session within a daemon": `setsid sh -c 'trap : TERM; setsid sh -c "$0"; exit' "$1" & exit 3`,
}

// sleeper prints its PID and does not end by itself.
const sleeper = `echo $$; exec sleep 600`

// newGate returns a named pipe. A script that reads it waits until open is called.
func newGate(t *testing.T) (path string, open func()) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "gate")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	gate, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = gate.Close() })
	return path, func() { _, _ = gate.WriteString("\n") }
}

func eachBackground(t *testing.T, test func(t *testing.T, p *testPool, starter string)) {
	t.Parallel()
	for name, starter := range backgrounds {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, startPool(t), starter)
		})
	}
}

func TestBackgroundProcessFinishesAndIsLogged(t *testing.T) {
	eachBackground(t, func(t *testing.T, p *testPool, starter string) {
		gate, open := newGate(t)
		req := script(starter, "read line <"+gate+"; echo finished")
		req.RawOutput, req.Tick = false, time.Date(2027, 3, 1, 2, 30, 0, 0, time.UTC)
		r := p.start(t, req)
		if exit := await(t, r.background); exit != (guard.Exit{Code: 3, BeforeDeadline: true}) {
			t.Errorf("Background got %#v", exit)
		}

		open()
		if line := p.stderr.line(t); !strings.HasSuffix(line, `msg="job output" id=job tick=2027-03-01T02:30:00Z line=finished`) {
			t.Errorf("the log has %q", line)
		}
		r.mustEnd(t, 3, nil)
		if len(r.background) > 0 {
			t.Error("Background was called twice")
		}
	})
}

func TestBackgroundProcessGetsTheStopSignal(t *testing.T) {
	eachBackground(t, func(t *testing.T, p *testPool, starter string) {
		r := p.start(t, script(starter, sleeper))
		pid := p.stdout.pid(t)
		await(t, r.background)

		r.stop()
		r.mustEnd(t, 3, nil) // long before SIGKILL
		if isAlive(pid) {
			t.Error("the process is still there")
		}
	})
}

func TestBackgroundProcessIsKilled(t *testing.T) {
	for name, want := range map[string]error{"after Shutdown": nil, "at the deadline": guard.ErrDeadline} {
		t.Run(name, func(t *testing.T) {
			eachBackground(t, func(t *testing.T, p *testPool, starter string) {
				var remaining atomic.Int64
				remaining.Store(int64(time.Hour))
				req := script(starter, `trap "" TERM; `+sleeper)
				req.Command.Shutdown = 10 * time.Millisecond
				req.Deadline = func() time.Time { return time.Now().Add(time.Duration(remaining.Load())) }
				r := p.start(t, req)
				pid := p.stdout.pid(t)
				await(t, r.background)

				if want == nil {
					r.stop()
				} else {
					remaining.Store(0)
				}
				r.mustEnd(t, 3, want)
				if isAlive(pid) || !r.exit.BeforeDeadline {
					t.Errorf("alive: %v; exit: %#v", isAlive(pid), r.exit)
				}
			})
		})
	}
}

func TestBackgroundIsNotCalled(t *testing.T) {
	t.Parallel()
	p := startPool(t)
	mustEndWithoutCall := func(r *run, code int) {
		t.Helper()
		if r.mustEnd(t, code, nil); len(r.background) > 0 {
			t.Error("Background was called")
		}
	}
	mustEndWithoutCall(p.start(t, script("true | true")), 0)

	req := script(`sh -c "$1" & wait`, `trap "" TERM; `+sleeper)
	req.Command.Shutdown = 300 * time.Millisecond
	stopped := p.start(t, req)
	p.stdout.pid(t)
	stopped.stop()
	mustEndWithoutCall(stopped, 128+15)
}

func TestEndOfOneRunLeavesTheOthersAlone(t *testing.T) {
	t.Parallel()
	p := startPool(t)
	daemon := func() (r *run, pid int) {
		r = p.start(t, script(backgrounds["double fork"], sleeper))
		await(t, r.background)
		return r, p.stdout.pid(t)
	}
	other, otherPID := daemon()
	stopped, _ := daemon()
	unguarded, unguardedPID := daemon()

	stopped.stop()
	stopped.mustEnd(t, 3, nil)

	itsGuard, _ := proc.Read(unguardedPID)
	for itsGuard.Name != "hl-guard" && itsGuard.PID != 0 {
		itsGuard, _ = proc.Read(itsGuard.Parent)
	}
	if itsGuard.Parent != os.Getpid() || syscall.Kill(itsGuard.PID, syscall.SIGKILL) != nil {
		t.Fatalf("cannot kill the guard %+v", itsGuard)
	}
	unguarded.mustEnd(t, 3, guard.ErrGuardDied)

	if isAlive(unguardedPID) || !isAlive(otherPID) {
		t.Errorf("the process that lost its guard is alive: %v; that of another run: %v", isAlive(unguardedPID), isAlive(otherPID))
	}
	other.stop()
	other.mustEnd(t, 3, nil)
}

func TestRunEndsThoughItHasNotReadItsInput(t *testing.T) {
	p := startPool(t)
	req := script(`read first; test "$first" = one`)
	req.Input = "one\n" + strings.Repeat("more than a pipe holds\n", 1<<14)
	p.start(t, req).mustEnd(t, 0, nil)
}
