package story

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/internal/hooks"
	"highlander/internal/ops/alarm"
	"highlander/internal/ops/problems"
	"highlander/internal/test/suite"
	"highlander/notify"
)

// Message is one call of --notify, --on-failure or --on-recovery.
type Message struct {
	alarm.Message
	At      time.Duration
	Process *Process

	IsImmediate bool // a singleton has sent it, at a failure
}

// watch sends the messages of a program that has them. Each of its children, and its crontab, is a
// program of its own for package alarm, as if each had its own command line. watch returns the context
// for the singletons. Call stop when they have ended.
func (p *process) watch(ctx context.Context, program Program) (_ context.Context, stop func()) {
	if program.Notify {
		return ctx, p.serveNotify(ctx)
	}
	if !program.Messages {
		return ctx, func() {}
	}

	var programs []alarm.Program
	for _, w := range program.Workers {
		programs = append(programs, alarm.Program{IDs: []string{w.ID}, NoRestart: w.Restart == highlander.Temporary})
	}
	for _, j := range program.Jobs {
		programs = append(programs, alarm.Program{IDs: []string{j.ID}})
	}
	if program.Crontab != nil {
		programs = append(programs, alarm.OfCrontab(crontabName, nil))
	}

	send := func(m alarm.Message, isImmediate bool) {
		p.record(func(j *Journal) { j.Messages = append(j.Messages, &Message{m, now(), p.Process, isImmediate}) })
	}
	receivers := func() alarm.Receivers {
		return alarm.Receivers{Send: func(m alarm.Message) { send(m, false) }, Notify: p.notifier(program.CallsFail)}
	}
	var watchers []*alarm.Watcher
	var running sync.WaitGroup
	watching, cancel := context.WithCancel(context.WithoutCancel(ctx))
	running.Go(func() { alarm.WatchCluster(watching, p.node, receivers()) })
	for _, watched := range programs {
		watcher := alarm.NewWatcher(p.node, watched, receivers())
		watchers = append(watchers, watcher)
		running.Go(func() { watcher.Run(watching) })
	}

	ctx = hooks.WithAlarm(ctx, func(ctx context.Context, id string, f highlander.Failure, isFinal bool) {
		m := alarm.OfFailure(ctx, id, f, isFinal)
		send(m, true)
		for _, watcher := range watchers {
			watcher.NoteSent(m)
		}
	})
	return ctx, func() {
		cancel()
		running.Wait()
	}
}

// serveNotify sends the messages of all children as one Go program does, until stop is called.
func (p *process) serveNotify(ctx context.Context) (stop func()) {
	call := p.notifier(false)
	service := notify.New(p.node, func(_ context.Context, m notify.Message) error {
		return call(alarm.Message{ID: m.ID, Kind: problems.Kind(m.Problem), IsRecovery: m.Recovered, IsWarning: m.Warning, Text: m.Text})
	})
	service.Logger = suite.Logger()

	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	running.Go(func() { _ = service.Serve(ctx) }) // it fails only if the node is closed
	return func() {
		cancel()
		running.Wait()
	}
}

// notifier returns the command of --notify for one watcher. For fails, see [Program.CallsFail].
func (p *process) notifier(fails bool) func(alarm.Message) error {
	const takes = 300 * time.Millisecond
	var calls atomic.Int64
	return func(m alarm.Message) error {
		time.Sleep(takes)
		if fails && (calls.Add(1)%2 == 1 || now() < time.Duration(p.offlineUntil.Load())) {
			return errors.New("502 Bad Gateway")
		}
		p.record(func(j *Journal) {
			if call := (&Message{Message: m, At: now(), Process: p.Process}); m.IsWarning {
				j.Warnings = append(j.Warnings, call)
			} else {
				j.Calls = append(j.Calls, call)
			}
		})
		return nil
	}
}

// goOffline records that the process has no network for a time.
func (p *process) goOffline(d time.Duration) { p.offlineUntil.Store(int64(now() + d)) }
