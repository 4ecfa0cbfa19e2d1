package node

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/internal/base/async"
	"highlander/internal/hooks"
	"highlander/internal/ops/alarm"
	"highlander/internal/ops/problems"
)

// AlarmTimeout is how long the command for a message may take.
const AlarmTimeout = hooks.NotifyTimeout

// AlarmConfig has the arguments of the commands that send messages. Each is nil without its flag.
type AlarmConfig struct{ Notify, OnFailure, OnRecovery []string }

func (c AlarmConfig) isEmpty() bool { return c.Notify == nil && c.OnFailure == nil }

// Alarm runs the commands of --notify, --on-failure and --on-recovery. No work waits for them.
// Package alarm decides when they run. Without those flags, an Alarm does nothing.
type Alarm struct {
	cfg     AlarmConfig
	cluster highlander.Cluster
	timeout time.Duration
	log     *slog.Logger
	queue   *async.Queue
	slots   chan struct{} // has an element for each command that still has processes

	ctx  context.Context // ends the commands
	stop context.CancelCauseFunc

	// Set by Watch.
	stopCluster  context.CancelFunc // ends the watch of the cluster; nil before it has begun
	clusterWatch sync.WaitGroup
	watched      []string
	watcher      atomic.Pointer[alarm.Watcher]
	stopWatching func() // returns when the watcher has ended
}

// NewAlarm returns the alarm of a node that has joined its cluster. The end of ctx kills its commands.
// Call [Alarm.Close] when no singleton is served any more.
func (n *Node) NewAlarm(ctx context.Context) *Alarm {
	log := n.cfg.Log
	a := &Alarm{cfg: n.cfg.Alarm, cluster: n.joined, timeout: AlarmTimeout, log: log, stopWatching: func() {}}
	a.slots = make(chan struct{}, maxAlarmCommands)
	a.ctx, a.stop = context.WithCancelCause(ctx)
	a.queue = async.NewQueue(func(n int) { log.Error("too many failures at once; --on-failure was not run for some", "failures", n) })
	return a
}

// ReportSlowJoin sends a message if [Node.Join], which is to be called next, takes too long, and
// a recovery when it has then succeeded. The end of ctx kills the commands. Call stop before
// [Node.Close]; it waits for the commands as [Alarm.Close] does.
func (n *Node) ReportSlowJoin(ctx context.Context, program alarm.Program) (stop func()) {
	if n.cfg.Alarm.isEmpty() || len(program.IDs) == 0 || program.GivesUp {
		return func() {}
	}

	a := n.NewAlarm(ctx)
	to := a.receivers()
	a.startWatching(func(ctx context.Context) {
		alarm.ReportSlowJoin(ctx, program.IDs[0], n.hasJoined, func() highlander.Cluster { return n.joined }, to)
	})
	return a.Close
}

// Context returns a context in which singletons report their failures.
func (a *Alarm) Context(ctx context.Context) context.Context {
	if a.cfg.isEmpty() {
		return ctx
	}
	return hooks.WithAlarm(ctx, func(ctx context.Context, id string, failure highlander.Failure, final bool) {
		m := alarm.OfFailure(ctx, id, failure, final)
		a.send(m)
		if watcher := a.watcher.Load(); watcher != nil {
			watcher.NoteSent(m)
		}
	})
}

// Watch reports the problems of a program from now on, instead of those of an earlier program. The first
// call also begins to watch the cluster. Calls must not overlap with each other, or with Close.
func (a *Alarm) Watch(program alarm.Program) {
	if a.cfg.isEmpty() || a.cluster == nil {
		return
	}
	if a.stopCluster == nil {
		ctx, cancel := context.WithCancel(a.ctx)
		a.stopCluster = cancel
		a.clusterWatch.Go(func() { alarm.WatchCluster(ctx, a.cluster, a.receivers()) })
	}
	if slices.Equal(program.IDs, a.watched) {
		return
	}

	a.stopWatching()
	if a.watched = program.IDs; len(a.watched) == 0 {
		return
	}

	watcher := alarm.NewWatcher(a.cluster, program, a.receivers())
	a.watcher.Store(watcher)
	a.startWatching(watcher.Run)
}

// startWatching runs watch in a goroutine until stopWatching is called.
func (a *Alarm) startWatching(watch func(context.Context)) {
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(a.ctx)
	running.Go(func() { watch(ctx) })
	a.stopWatching = func() {
		cancel()
		running.Wait()
	}
}

// Observe is an observer for the singleton of the program. A new holder checks at once whether the
// child has killed its predecessors, since it may be the next.
func (a *Alarm) Observe(e highlander.Event) {
	if watcher := a.watcher.Load(); watcher != nil && e.Kind == highlander.EventAcquired {
		watcher.Wake()
	}
}

func (a *Alarm) receivers() alarm.Receivers {
	to := alarm.Receivers{Send: a.send, Done: a.ctx.Done()}
	if a.cfg.Notify != nil {
		to.Notify = a.notify
	}
	return to
}

// notify runs the command of --notify.
func (a *Alarm) notify(m alarm.Message) error {
	state := "problem"
	if m.IsRecovery {
		state = "recovered"
	}

	if err := a.run(notifyFlag, a.cfg.Notify, append(alarmEnviron(m), "HIGHLANDER_STATE="+state), m.Retries); err != nil {
		a.log.Error("--notify has failed", "id", m.ID, "problem", m.Kind, "state", state, "error", err)
		return err
	}
	a.log.Info("--notify has run", "id", m.ID, "problem", m.Kind, "state", state)
	return nil
}

// send queues the command of --on-failure or --on-recovery.
func (a *Alarm) send(m alarm.Message) { a.queue.Call(func() { a.deliver(m) }) }

func (a *Alarm) deliver(m alarm.Message) {
	flag, args := "--on-failure", a.cfg.OnFailure
	if m.IsRecovery {
		flag, args = "--on-recovery", a.cfg.OnRecovery
	}
	if args == nil {
		return
	}

	if err := a.run(flag, args, alarmEnviron(m), 0); err != nil {
		a.log.Error(flag+" has failed", "id", m.ID, "error", err)
	} else {
		a.log.Info(flag+" has run", "id", m.ID, "problem", m.Kind)
	}
}

// Close ends the watch, and waits for the commands that are due and for what they have forked, but for no
// longer than one may take.
func (a *Alarm) Close() {
	limit := time.Now().Add(a.timeout + async.FlushTime) // a process of another user may survive SIGKILL
	defer time.AfterFunc(a.timeout, func() { a.stop(a.timedOut()) }).Stop()
	defer a.stop(nil)
	if a.stopCluster != nil {
		a.stopCluster()
	}
	a.stopWatching()
	a.clusterWatch.Wait()
	a.queue.Flush(a.timeout + async.FlushTime)
	if len(a.slots) > 0 {
		a.log.Info("waiting for what the command of a message has left running", "limit", a.timeout)
	}
	for range maxAlarmCommands {
		select {
		case a.slots <- struct{}{}:
		case <-time.After(time.Until(limit)):
			return
		}
	}
}

// alarmEnviron returns the environment of the command. A variable that does not apply is empty.
func alarmEnviron(m alarm.Message) []string {
	formatTime := func(t time.Time) string {
		if t.IsZero() {
			return ""
		}
		return t.UTC().Format(time.RFC3339)
	}
	formatNumber := func(n int) string {
		if n == 0 {
			return ""
		}
		return strconv.Itoa(n)
	}

	severity := problems.Error
	if m.IsWarning {
		severity = problems.Warning
	}

	m = m.Escaped()
	f, text := m.Failure, m.Text
	env := leaseEnviron(highlander.LeaseInfo{ID: m.ID, Node: f.Node},
		"HIGHLANDER_PROBLEM="+string(m.Kind),
		"HIGHLANDER_SEVERITY="+string(severity),
		"HIGHLANDER_ERROR="+f.Error,
		"HIGHLANDER_EXIT_CODE="+formatNumber(f.ExitCode),
		"HIGHLANDER_OUTPUT="+f.Output,
		"HIGHLANDER_FAILURES="+formatNumber(f.InRow),
		"HIGHLANDER_SINCE="+formatTime(f.Since),
		"HIGHLANDER_TICK="+formatTime(f.Tick),
		"HIGHLANDER_MESSAGE="+text,
		"HIGHLANDER_MESSAGE_JSON="+quoteAsJSON(text),
	)
	return slices.DeleteFunc(env, func(variable string) bool { return strings.HasPrefix(variable, "HIGHLANDER_TOKEN=") })
}

// quoteAsJSON leaves "&", "<" and ">" as they are, so that a script can escape them as its webhook requires.
func quoteAsJSON(text string) string {
	var quoted strings.Builder
	encoder := json.NewEncoder(&quoted)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // any string can be encoded
	return strings.TrimSuffix(quoted.String(), "\n")
}
