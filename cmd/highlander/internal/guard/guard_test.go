//go:build linux

package guard

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"highlander/cmd/highlander/internal/guard/guardproc"
	"highlander/internal/sys/proc"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

var discard = slog.New(slog.DiscardHandler)

// outcome is what Run returned.
type outcome struct {
	exit Exit
	err  error
}

// startGuard starts a guard whose highlander is this process. A test in which that guard dies must
// not be parallel: this process then kills all orphans, including the guards of killed highlanders.
func startGuard(t testing.TB) *Client {
	t.Helper()
	return startGuardWith(t, Options{})
}

func startGuardWith(t testing.TB, opts Options) *Client {
	t.Helper()
	opts.Logger = cmp.Or(opts.Logger, discard)
	g, err := Start(opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Close)
	return g
}

// startLog is a log that signals each start of a command.
type startLog chan struct{}

// startGuardWithLog is for tests that freeze or kill the guard. A command may run before its guard
// has reported that, and Run has no exit code for it until then.
func startGuardWithLog(t testing.TB) (*Client, startLog) {
	t.Helper()
	log := make(startLog, 16)
	return startGuardWith(t, Options{Logger: slog.New(slog.NewTextHandler(log, nil))}), log
}

func (l startLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(`msg="command started"`)) {
		l <- struct{}{}
	}
	return len(line), nil
}

// awaitStart waits until highlander knows that the next command has started.
func (l startLog) awaitStart(t testing.TB) {
	t.Helper()
	select {
	case <-l:
	case <-time.After(suite.Timeout):
		t.Fatal("the guard has not reported a start")
	}
}

func (c *Client) pid() int {
	p := c.all()[0]
	<-p.spawned
	return p.pid
}

func inAnHour() time.Time { return time.Now().Add(time.Hour) }

// inBackground runs cmd in the background.
func (c *Client) inBackground(ctx context.Context, cmd Command) <-chan outcome {
	return c.inBackgroundUntil(ctx, cmd, inAnHour)
}

func (c *Client) inBackgroundUntil(ctx context.Context, cmd Command, deadline func() time.Time) <-chan outcome {
	ended := make(chan outcome, 1)
	go func() {
		exit, err := c.Run(ctx, cmd, deadline)
		ended <- outcome{exit, err}
	}()
	return ended
}

func await(t testing.TB, c <-chan outcome) outcome {
	t.Helper()
	select {
	case o := <-c:
		return o
	case <-time.After(suite.Timeout):
		t.Fatal("Run did not return")
		panic("unreachable")
	}
}

func want(t testing.TB, o outcome, code int, err error) {
	t.Helper()
	if o.exit.Code != code || !errors.Is(o.err, err) {
		t.Errorf("Run returned exit code %d and error %v; want %d and %v", o.exit.Code, o.err, code, err)
	}
}

// withAndWithoutCgroup runs a test of highlanders that may have a cgroup for their
// commands, and of ones that may not.
func withAndWithoutCgroup(t *testing.T, test func(t *testing.T, wrap func(*exec.Cmd))) {
	t.Run("with a cgroup", func(t *testing.T) {
		needCgroup(t)
		test(t, func(*exec.Cmd) {})
	})
	t.Run("without a cgroup", func(t *testing.T) {
		test(t, func(cmd *exec.Cmd) { cmd.Env = append(cmd.Env, noCgroupEnv+"=1") })
	})
}

// victims are who may die or freeze while the other one lives.
var victims = map[string]func(h *highlander) int{
	"highlander": func(h *highlander) int { return h.cmd.Process.Pid },
	"guard":      func(h *highlander) int { return h.guard },
}

func TestCommandDiesWithHighlanderOrGuard(t *testing.T) {
	for name, victim := range victims {
		for _, fork := range []string{"fork", "fork-setsid", "fork-daemon"} {
			t.Run(name+"/"+fork, func(t *testing.T) {
				withAndWithoutCgroup(t, func(t *testing.T, wrap func(*exec.Cmd)) {
					for range 5 {
						listener := newListener(t)
						h := launch(t, listener.command(t, fork, fork, "join", "hold"), wrap)
						h.ready(t)
						h.tell(t, "run")
						members := listener.wait(t, 4)
						killAtOnce(t, victim(h))
						if name == "guard" {
							if got := h.report(t); !strings.Contains(got, ErrGuardDied.Error()) {
								t.Errorf("highlander reported %q", got)
							}
							mustBeGone(t, members)
						}
						waitEnd(t, members)
						h.waitAllGone(t)
					}
				})
			})
		}
	}
}

// A process may die at any point of the start of a command: the tree must be gone or
// never begin.
func TestStartingCommandDiesWithHighlanderOrGuard(t *testing.T) {
	for name, victim := range victims {
		t.Run(name, func(t *testing.T) {
			var whole time.Duration // from the order to run to the last process
			for round := range 21 {
				listener := newListener(t)
				h := launch(t, listener.command(t, aTree...), nil)
				h.ready(t)
				begin := time.Now()
				h.tell(t, "run-and-kill-successor")
				if round == 0 {
					listener.wait(t, 4)
					whole = time.Since(begin)
				} else {
					time.Sleep(rand.N(whole)) // the random point
				}
				killAtOnce(t, victim(h))
				if name == "guard" {
					_ = h.report(t) // ended
					if left := h.left(); len(left) > 1 {
						t.Fatalf("Run returned, yet there are %v", left)
					}
				}
				h.waitAllGone(t)
			}
		})
	}
}

// When nobody is left to act, the kernel ends the process that the guard forked, and no
// other.
func TestMainProcessDiesWithHighlanderAndGuardAtOnce(t *testing.T) {
	for range 10 {
		listener := newListener(t)
		h := launch(t, listener.command(t, "join", "hold"), nil)
		h.ready(t)
		h.tell(t, "run")
		members := listener.wait(t, 1)
		killAtOnce(t, h.cmd.Process.Pid, h.guard)
		waitEnd(t, members)
		h.waitAllGone(t)
	}
}

func TestCommandOfAFrozenHighlanderIsKilled(t *testing.T) {
	t.Parallel()
	withAndWithoutCgroup(t, func(t *testing.T, wrap func(*exec.Cmd)) {
		t.Parallel()
		listener := newListener(t)
		h := launch(t, listener.command(t, "fork-daemon", "fork", "join", "hold"), func(cmd *exec.Cmd) {
			wrap(cmd)
			withShortDeadline(cmd)
		})
		h.ready(t)
		h.tell(t, "run")
		members := listener.wait(t, 4)
		freeze(t, h.cmd.Process.Pid)
		waitEnd(t, members)
		if err := servers.Thaw(h.cmd.Process.Pid); err != nil {
			t.Fatal(err)
		}
		if got := h.report(t); !strings.Contains(got, ErrDeadline.Error()) {
			t.Errorf("highlander reported %q", got)
		}
		h.waitAllGone(t)
	})
}

// As when the lease is not renewed any more.
func TestCommandIsKilledAtItsDeadlineThoughTheGuardMayBeFrozen(t *testing.T) {
	for _, frozen := range []bool{false, true} {
		g, log := startGuardWithLog(t)
		listener := newListener(t)
		var lost atomic.Bool
		ended := g.inBackgroundUntil(t.Context(), listener.command(t, "fork-daemon", "fork", "join", "hold"), func() time.Time {
			if lost.Load() {
				return time.Now().Add(-time.Hour)
			}
			return inAnHour()
		})
		members := listener.wait(t, 4)
		log.awaitStart(t)
		if frozen {
			freeze(t, g.pid())
		}
		lost.Store(true)
		want(t, await(t, ended), 128+9, ErrDeadline)
		mustBeGone(t, members)
	}
}

func TestCommandOutlivesDeadlineThatIsMoved(t *testing.T) {
	t.Parallel()
	g, listener := startGuard(t), newListener(t)
	ended := g.inBackgroundUntil(t.Context(), listener.command(t, "join", "hold"), soon)
	listener.wait(t, 1)
	time.Sleep(shortDeadline + time.Second) // the first deadline passes
	g.Signal(syscall.SIGKILL)
	want(t, await(t, ended), 128+9, nil)
}

func TestNothingStartsAfterTheDeadline(t *testing.T) {
	g, listener := startGuard(t), newListener(t)
	anHourAgo := func() time.Time { return time.Now().Add(-time.Hour) }
	want(t, await(t, g.inBackgroundUntil(t.Context(), listener.command(t, "join", "hold"), anHourAgo)), 0, ErrDeadline)
	if len(listener.joined) > 0 {
		t.Error("the command was started")
	}
	// With a new lease, it is possible again.
	want(t, await(t, g.inBackground(t.Context(), listener.command(t, "exit:3"))), 3, nil)
}

func TestFrozenGuardCannotKeepACommandFromStopping(t *testing.T) {
	g, log := startGuardWithLog(t)
	listener := newListener(t)
	ctx, cancel := context.WithCancel(t.Context())
	c := listener.command(t, append([]string{"ignore-term"}, aTree...)...)
	c.Shutdown = 0
	ended := g.inBackground(ctx, c)
	members := listener.wait(t, 4)
	log.awaitStart(t)
	freeze(t, g.pid())
	cancel()
	want(t, await(t, ended), 128+9, ErrGuardDied)
	mustBeGone(t, members)
}

// Signals for all processes of a service, and signals by mistake, do not end the guard.
func TestGuardIgnoresSignals(t *testing.T) {
	g, listener := startGuard(t), newListener(t)
	ended := g.inBackground(t.Context(), listener.command(t, "join", "report-signals", "hold"))
	m := listener.wait(t, 1)[0]
	m.next(t)
	for _, sig := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGTSTP} {
		if err := syscall.Kill(g.pid(), sig); err != nil {
			t.Fatal(err)
		}
	}
	g.Signal(syscall.SIGUSR2) // the first that the command hears of
	if got := m.next(t); got != syscall.SIGUSR2.String() {
		t.Errorf("the command reported %q", got)
	}
	g.Signal(syscall.SIGKILL)
	want(t, await(t, ended), 128+9, nil)
}

func TestEndOfContextStopsTheCommand(t *testing.T) {
	for name, tc := range map[string]struct {
		words []string
		code  int
	}{
		"a tree":                           {aTree, 128 + 15},
		"sessions of their own":            {[]string{"fork-setsid", "fork-setsid", "join", "hold"}, 128 + 15},
		"a command that ignores SIGTERM":   {append([]string{"ignore-term"}, aTree...), 128 + 9},
		"daemons that ignore SIGTERM, too": {[]string{"ignore-term", "fork-daemon", "fork-daemon", "join", "hold"}, 128 + 9},
	} {
		t.Run(name, func(t *testing.T) {
			g, listener := startGuard(t), newListener(t)
			ctx, cancel := context.WithCancel(t.Context())
			c := listener.command(t, tc.words...)
			if tc.code == 128+9 {
				c.Shutdown = 50 * time.Millisecond
			}
			ended := g.inBackground(ctx, c)
			members := listener.wait(t, 4)
			cancel()
			want(t, await(t, ended), tc.code, nil)
			mustBeGone(t, members)
			want(t, await(t, g.inBackground(ctx, listener.command(t, "exit:0"))), 0, context.Canceled)
		})
	}
}

func TestStoppedCommandHearsSIGTERM(t *testing.T) {
	g, listener := startGuard(t), newListener(t)
	ctx, cancel := context.WithCancel(t.Context())
	ended := g.inBackground(ctx, listener.command(t, "join", "hold"))
	freeze(t, listener.wait(t, 1)[0].pid)
	cancel()
	want(t, await(t, ended), 128+15, nil)
}

// What a command leaves in the background is ended before Run returns: the lease goes
// with it.
func TestWhatTheCommandLeavesBehindIsEnded(t *testing.T) {
	for _, fork := range []string{"fork", "fork-setsid"} {
		for _, ignore := range []string{"join", "ignore-term"} {
			t.Run(fork+"/"+ignore, func(t *testing.T) {
				g, listener := startGuard(t), newListener(t)
				c := listener.command(t, fork, fork, ignore, "join", "report-signals", "hold")
				c.Shutdown = 50 * time.Millisecond
				ended := g.inBackground(t.Context(), c)
				members := listener.wait(t, 4)
				for _, p := range proc.Children(g.pid()) {
					_ = syscall.Kill(p.PID, syscall.SIGKILL) // the main process
				}
				want(t, await(t, ended), 128+9, nil)
				mustBeGone(t, members)
			})
		}
	}
}

func TestGuardIsStartedAnewAfterItDied(t *testing.T) {
	g, log := startGuardWithLog(t)
	listener := newListener(t)
	for range 3 {
		ended := g.inBackground(t.Context(), listener.command(t, "join", "hold"))
		members := listener.wait(t, 1)
		log.awaitStart(t)
		killAtOnce(t, g.pid())
		want(t, await(t, ended), 128+9, ErrGuardDied)
		mustBeGone(t, members)
	}
	want(t, await(t, g.inBackground(t.Context(), listener.command(t, "exit:3"))), 3, nil)
}

func TestHundredRunsLeakNothing(t *testing.T) {
	g := startGuard(t)
	guard := g.pid()
	path, err := exec.LookPath("true")
	if err != nil {
		t.Fatal(err)
	}
	count := func() string {
		return fmt.Sprintf("descriptors: highlander %d, guard %d; children of the guard: %d", fdCount(t, os.Getpid()), fdCount(t, guard), len(proc.Children(guard)))
	}
	run := func() {
		want(t, await(t, g.inBackground(t.Context(), Command{Path: path, Args: []string{"true"}})), 0, nil)
	}
	run()
	for round := range 3 {
		before := count()
		for range 100 {
			run()
		}
		after := count()
		if before == after {
			break
		}
		if round == 2 { // each time: it is not what the collector has found of other tests
			t.Errorf("before: %s\nafter:  %s", before, after)
		}
	}
	g.Close()
	for _, p := range proc.All() {
		if p.Session == guard {
			t.Errorf("after Close there is %+v", p)
		}
	}
}

func TestCommandInheritsStandardStreamsOnlyByDefault(t *testing.T) {
	listener := newListener(t)
	stray, err := os.Open("/dev/zero")
	if err != nil {
		t.Fatal(err)
	}
	defer stray.Close()
	h := launch(t, listener.command(t, "join", "report-fds", "report-stdin"), func(cmd *exec.Cmd) {
		cmd.ExtraFiles = append(cmd.ExtraFiles, nil, nil, nil, stray) // highlander itself inherits it
		cmd.Stdin = stray
	})
	h.ready(t)
	h.tell(t, "run")
	m := listener.wait(t, 1)[0]
	if got := m.next(t); got != "" {
		t.Errorf("the command inherited %q", got)
	}
	if got := m.next(t); got != "/dev/zero" {
		t.Errorf("its standard input is %q", got)
	}
	h.report(t)
	h.waitAllGone(t)
}

func TestCommandThatCannotBeStarted(t *testing.T) {
	g := startGuard(t)
	dir := t.TempDir()
	garbage := dir + "/garbage"
	if err := os.WriteFile(garbage, []byte{0, 1, 2, 3}, 0o755); err != nil {
		t.Fatal(err)
	}
	path, _ := exec.LookPath("true")
	for _, tc := range []struct {
		cmd Command
		err error
	}{
		{Command{Path: dir + "/nothing"}, syscall.ENOENT},
		{Command{Path: dir}, syscall.EACCES},
		{Command{Path: garbage}, syscall.ENOEXEC},
		{Command{Path: path, Args: []string{"a\x00b"}}, syscall.EINVAL},
	} {
		_, err := g.Run(t.Context(), tc.cmd, inAnHour)
		var notStarted *exec.Error
		if !errors.As(err, &notStarted) || !errors.Is(err, tc.err) {
			t.Errorf("%+v: %v", tc.cmd, err)
		}
	}
	// The guard is as good as new.
	want(t, await(t, g.inBackground(t.Context(), Command{Path: path, Args: []string{"true"}})), 0, nil)
}

func TestScriptWithoutInterpreterLineRunsInTheShell(t *testing.T) {
	g, dir := startGuard(t), t.TempDir()
	if err := os.WriteFile(dir+"/script", []byte("exit $(($1 + $#))\n\x00"), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	args := []string{"script", "40", "a b"}
	for _, cmd := range []Command{
		{Path: "script", Args: args},
		{Path: "./script", Args: args, Dir: dir},
		{Path: guardproc.Self(), Args: append([]string{"helper", guardproc.ExecMode, dir + "/script"}, args...)}, // socket activation
	} {
		want(t, await(t, g.inBackground(t.Context(), cmd)), 42, nil)
	}
}

// How late the last process of a command is gone after its deadline: what the margin has
// to be compared with that users of deadlines leave.
func BenchmarkDeadlineToGone(b *testing.B) {
	for _, forks := range []int{2, 5} {
		b.Run(fmt.Sprintf("%d processes", 1<<forks), func(b *testing.B) {
			g := startGuard(b)
			var total, worst time.Duration
			for b.Loop() {
				listener := newListener(b)
				var deadline atomic.Value
				deadline.Store(inAnHour())
				ended := g.inBackgroundUntil(b.Context(), listener.command(b, append(slices.Repeat([]string{"fork-setsid"}, forks), "ignore-term", "join", "hold")...),
					func() time.Time { return deadline.Load().(time.Time) })
				members := listener.wait(b, 1<<forks)
				end := time.Now().Add(2 * guardproc.CheckInterval)
				deadline.Store(end)
				waitEnd(b, members)
				late := time.Since(end)
				total, worst = total+late, max(worst, late)
				if o := await(b, ended); !errors.Is(o.err, ErrDeadline) {
					b.Errorf("Run returned %v", o.err)
				}
			}
			b.ReportMetric(float64(total.Microseconds())/float64(b.N)/1000, "ms-late/op")
			b.ReportMetric(float64(worst.Microseconds())/1000, "ms-late-at-most")
		})
	}
}
