package node

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"highlander"
	"highlander/internal/async"
	"highlander/internal/digest"
	"highlander/internal/monitoring"
)

// AlarmTimeout is how long the command of --on-failure may take.
const AlarmTimeout = 20 * time.Second

// Alarm runs the command of --on-failure, for one failure after the other. No lease waits for it.
type Alarm struct {
	args    []string // nil without the flag
	timeout time.Duration
	log     *slog.Logger
	queue   *async.Queue

	ctx  context.Context // ends the commands
	stop context.CancelCauseFunc
}

// NewAlarm returns an alarm that does nothing if args is nil. The end of ctx kills its commands. Call
// [Alarm.Close] when no singleton is served any more.
func NewAlarm(ctx context.Context, args []string, log *slog.Logger) *Alarm {
	a := &Alarm{args: args, timeout: AlarmTimeout, log: log}
	a.ctx, a.stop = context.WithCancelCause(ctx)
	a.queue = async.NewQueue(func(n int) { log.Error("too many failures at once; --on-failure was not run for some", "failures", n) })
	return a
}

// Watch returns a context in which singletons raise the alarm.
func (a *Alarm) Watch(ctx context.Context) context.Context {
	if a.args == nil {
		return ctx
	}
	return monitoring.WithAlarm(ctx, func(id string, failure highlander.Failure, final bool) {
		kind := digest.CrashLoop
		switch {
		case final:
			kind = digest.Failed
		case !failure.Tick.IsZero():
			kind = digest.RunFailed
		}
		a.queue.Call(func() { a.raise(id, kind, failure) })
	})
}

// CheckDeaths raises the alarm if a crash loop has begun in which the child takes its node with it.
// Only the next holder can tell that, so call it when this node has acquired the id.
func (a *Alarm) CheckDeaths(cluster highlander.Cluster, id string) {
	inspector, ok := cluster.(highlander.Inspector)
	if a.args == nil || !ok {
		return
	}

	a.queue.Call(func() {
		ctx, cancel := context.WithTimeout(a.ctx, a.timeout)
		defer cancel()
		report, _ := inspector.Inspect(ctx) // it is empty after an error
		i := slices.IndexFunc(report.IDs, func(status highlander.IDStatus) bool { return status.ID == id })
		if i < 0 || digest.DeathsInRow(report.IDs[i]) != monitoring.CrashLoopFailures {
			return
		}

		deaths := report.IDs[i].History[:monitoring.CrashLoopFailures]
		a.raise(id, digest.CrashLoop, highlander.Failure{
			Node:  deaths[0].Node,
			Error: "its holders die or freeze, one after the other",
			InRow: len(deaths),
			Since: deaths[len(deaths)-1].Time,
		})
	})
}

func (a *Alarm) raise(id string, kind digest.Kind, failure highlander.Failure) {
	if err := a.run(alarmEnviron(id, kind, failure)); err != nil {
		a.log.Error("--on-failure has failed", "id", id, "error", err)
	} else {
		a.log.Info("--on-failure has run", "id", id, "problem", kind)
	}
}

// run runs the command under a guard, so that nothing of it outlives its time-out or highlander.
func (a *Alarm) run(env []string) error {
	if a.ctx.Err() != nil {
		return fmt.Errorf("highlander has ended before its turn: %w", context.Cause(a.ctx))
	}
	check, err := startCommandCheck(a.args, "", highlander.LeaseInfo{})
	if err != nil {
		return err
	}
	defer check.close()

	ctx, cancel := context.WithTimeoutCause(a.ctx, a.timeout, a.timedOut())
	defer cancel()
	exit, said, err := check.runWith(ctx, env)
	switch {
	case err != nil:
		return err
	case exit.Code == 0:
		return nil
	case said == "":
		return exit
	}
	return fmt.Errorf("%w: %s", exit, said)
}

func (a *Alarm) timedOut() error { return fmt.Errorf("it was killed after %v", a.timeout) }

// Close waits for the commands that are due, but for no longer than one may take.
func (a *Alarm) Close() {
	defer time.AfterFunc(a.timeout, func() { a.stop(a.timedOut()) }).Stop()
	defer a.stop(nil)
	a.queue.Flush(a.timeout + async.FlushTime)
}

// alarmEnviron returns the environment of the command. A variable that does not apply is empty.
func alarmEnviron(id string, kind digest.Kind, f highlander.Failure) []string {
	formatTime := func(t time.Time) string {
		if t.IsZero() {
			return ""
		}
		return t.UTC().Format(time.RFC3339)
	}
	exitCode := ""
	if f.ExitCode != 0 {
		exitCode = strconv.Itoa(f.ExitCode)
	}

	env := Environ(highlander.LeaseInfo{ID: id, Node: f.Node},
		"HIGHLANDER_PROBLEM="+string(kind),
		"HIGHLANDER_ERROR="+f.Error,
		"HIGHLANDER_EXIT_CODE="+exitCode,
		"HIGHLANDER_OUTPUT="+f.Output,
		"HIGHLANDER_FAILURES="+strconv.Itoa(f.InRow),
		"HIGHLANDER_SINCE="+formatTime(f.Since),
		"HIGHLANDER_TICK="+formatTime(f.Tick),
		"HIGHLANDER_MESSAGE="+strings.TrimSpace(fmt.Sprintf("%s: %s on %s: %s\n%s", id, kind, digest.Host(f.Node), f.Error, f.Output)),
	)
	return slices.DeleteFunc(env, func(variable string) bool { return strings.HasPrefix(variable, "HIGHLANDER_TOKEN=") })
}
