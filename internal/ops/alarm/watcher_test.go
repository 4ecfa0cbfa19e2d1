package alarm

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/crontab/engine"
	"highlander/internal/hooks"
	"highlander/internal/ops/problems"
	"highlander/internal/test/suite"
	"highlander/store"
	"highlander/store/storetest"
)

func TestWatcherAddsNoVisibleID(t *testing.T) {
	clusters := map[string]func() (highlander.Cluster, error){
		"in memory": func() (highlander.Cluster, error) { return highlandertest.New().Node("a"), nil },
		"on a server": func() (highlander.Cluster, error) {
			return store.New(storetest.NewServer().Open(), store.Options{Clock: func() time.Duration { return time.Duration(time.Now().UnixNano()) }})
		},
	}
	for name, open := range clusters {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, err := open()
				suite.Must(t, err)
				defer func() { suite.Must(t, c.Close()) }()

				var running sync.WaitGroup
				defer running.Wait()
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				w := NewWatcher(c, Program{IDs: []string{"mailer"}}, Receivers{Send: func(m Message) { t.Errorf("it sends %q", m.Text) }})
				running.Go(func() { w.Run(ctx) })
				time.Sleep(time.Minute)

				_, err = c.Lookup(ctx, w.leaseID)
				suite.Must(t, err)
				holders, err := c.Holders(ctx)
				suite.Must(t, err)
				report, err := w.cluster.Inspect(ctx)
				suite.Must(t, err)
				if len(holders)+len(report.IDs) > 0 {
					t.Errorf("the cluster lists %+v and %+v", holders, report.IDs)
				}
			})
		})
	}
}

// runOnce is a process of "highlander run --restart no --notify" whose command returns result.
// Its watcher starts late, when the command has ended.
func runOnce(t *testing.T, c highlander.Cluster, result error, notify func(Message) error) {
	w := NewWatcher(c, Program{IDs: []string{"migrate"}, NoRestart: true}, Receivers{Send: func(Message) {}, Notify: notify})
	ctx, stop := context.WithCancel(t.Context())
	ctx = hooks.WithAlarm(ctx, func(ctx context.Context, id string, f highlander.Failure, isFinal bool) {
		w.NoteSent(OfFailure(ctx, id, f, isFinal))
	})

	command := highlander.ServiceFunc(func(context.Context) error { return result })
	spec := highlander.ChildSpec{ID: "migrate", Service: command, Restart: highlander.Temporary}
	_ = highlander.Wrap(c, spec, highlander.WithReleaseWhenDone(), highlander.WithLogger(slog.New(slog.DiscardHandler))).Serve(ctx)
	stop()
	w.Run(ctx)
	suite.Must(t, c.Close())
}

func TestShortProcessesNotifyBeforeTheyExit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, failure := highlandertest.New(), errors.New("exit 5")
		run := func(result error, refusals int, want ...string) {
			t.Helper()
			var calls []Message
			runOnce(t, cluster.Node("a"), result, func(m Message) error {
				if refusals--; refusals >= 0 {
					return errors.New("502")
				}
				calls = append(calls, m)
				return nil
			})
			expectTexts(t, calls, want...)
		}

		run(failure, lastAttempts-1, "migrate: failed")
		run(failure, 0)
		time.Sleep(remindAfter - time.Minute)
		run(failure, 0, "Reminder: migrate: ")
		run(nil, 0, "migrate: recovered")

		run(failure, lastAttempts)
		run(nil, 0, "migrate: failed", "migrate: recovered")
	})
}

func TestFailedMigrationOutwaitsAShortOutageOfTheWebhook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls []Message
		start := time.Now()
		runOnce(t, highlandertest.New().Node("a"), errors.New("exit 5"), func(m Message) error {
			if time.Since(start) < 14*time.Second {
				return errors.New("502")
			}
			calls = append(calls, m)
			return nil
		})
		expectTexts(t, calls, "migrate: failed")
	})
}

func TestLastCallsEndWhenTheProcessHasNoMoreTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := highlandertest.New()
		runOnce(t, cluster.Node("a"), errors.New("exit 5"), nil)

		c, start := cluster.Node("b"), time.Now()
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		to := Receivers{Send: func(Message) {}, Notify: func(Message) error { return errors.New("502") }, Done: ctx.Done()}
		NewWatcher(c, Program{IDs: []string{"migrate"}, NoRestart: true}, to).Run(ctx)
		if took := time.Since(start); took != time.Minute {
			t.Errorf("the watcher has ended after %v", took)
		}
		suite.Must(t, c.Close())
	})
}

func TestShutdownDuringACallDoesNotRepeatIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := highlandertest.New()
		runOnce(t, cluster.Node("a"), errors.New("exit 5"), nil)

		var calls []Message
		for _, name := range []string{"b", "c"} {
			c := cluster.Node(name)
			ctx, stop := context.WithTimeout(t.Context(), 5*time.Second)
			NewWatcher(c, Program{IDs: []string{"migrate"}, NoRestart: true}, Receivers{Send: func(Message) {}, Notify: func(m Message) error {
				time.Sleep(15 * time.Second)
				calls = append(calls, m)
				return nil
			}}).Run(ctx)
			stop()
			suite.Must(t, c.Close())
		}
		expectTexts(t, calls, "migrate: failed")
	})
}

// inspectHook is a cluster that calls a function before each Inspect.
type inspectHook struct {
	highlander.Cluster
	before func()
}

func (c inspectHook) Inspect(ctx context.Context) (highlander.Report, error) {
	c.before()
	return c.Cluster.Inspect(ctx)
}

func TestShutdownDuringARoundAddsNoCallToTheLastAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := highlandertest.New()
		runOnce(t, cluster.Node("a"), errors.New("exit 5"), nil)

		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		calls := 0
		c := inspectHook{cluster.Node("b"), func() {
			if calls > 0 && ctx.Err() == nil {
				time.Sleep(time.Minute) // until the retry of the first call is due
				stop()
			}
		}}
		NewWatcher(c, Program{IDs: []string{"migrate"}, NoRestart: true}, Receivers{Send: func(Message) {}, Notify: func(Message) error {
			calls++
			return errors.New("502")
		}}).Run(ctx)
		suite.Must(t, c.Close())

		if afterShutdown := calls - 1; afterShutdown != lastAttempts {
			t.Errorf("%d calls follow the shutdown, want %d", afterShutdown, lastAttempts)
		}
	})
}

func TestFailedProcessOutwaitsAReplicaThatIsLeaving(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := highlandertest.New()
		leaving := cluster.Node("b")
		_, err := leaving.Acquire(t.Context(), Program{IDs: []string{"migrate"}}.leaseID(), highlander.AcquireOptions{})
		suite.Must(t, err)
		time.AfterFunc(interval, func() { _ = leaving.Close() })

		var calls []Message
		runOnce(t, cluster.Node("a"), errors.New("exit 5"), func(m Message) error {
			calls = append(calls, m)
			return nil
		})
		expectTexts(t, calls, "migrate: failed")
	})
}

// readOnly is a cluster whose leases cannot save.
type readOnly struct{ highlander.Cluster }

func (c readOnly) Acquire(ctx context.Context, id string, o highlander.AcquireOptions) (highlander.Lease, error) {
	l, err := c.Cluster.Acquire(ctx, id, o)
	return readOnlyLease{l}, err
}

type readOnlyLease struct{ highlander.Lease }

func (readOnlyLease) Load(context.Context) ([]byte, error) { return nil, nil }
func (readOnlyLease) Save(context.Context, []byte) error   { return errors.New("read-only") }

func TestFailureWaitsForTheRecordUntilTheProcessExits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := highlandertest.New()
		runOnce(t, cluster.Node("a"), errors.New("exit 5"), nil)

		var calls []Message
		c := readOnly{cluster.Node("b")}
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		NewWatcher(c, Program{IDs: []string{"migrate"}, NoRestart: true}, Receivers{Send: func(Message) {}, Notify: func(m Message) error {
			if calls = append(calls, m); ctx.Err() == nil {
				t.Error("the next replica would repeat this call")
			}
			return nil
		}}).Run(ctx)
		suite.Must(t, c.Close())
		expectTexts(t, calls, "migrate: failed")
	})
}

func TestStatusWarnsWhileNotifyKeepsFailing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := highlandertest.New()
		runOnce(t, cluster.Node("a"), errors.New("exit 5"), nil)

		c, start := cluster.Node("b"), time.Now()
		hooks.NodeOf(c).NewHintPart()(hooks.Hint{Crontab: &hooks.CrontabCopy{Bad: true}})
		w := NewWatcher(c, Program{IDs: []string{"migrate"}, NoRestart: true}, Receivers{
			Send: func(Message) {},
			Notify: func(Message) error {
				if time.Since(start) < time.Minute {
					return errors.New("502")
				}
				return nil
			},
		})
		var running sync.WaitGroup
		ctx, stop := context.WithCancel(t.Context())
		running.Go(func() { w.Run(ctx) })

		for _, step := range []struct {
			at    time.Duration
			warns bool
		}{{7 * time.Second, false}, {40 * time.Second, true}, {5 * time.Minute, false}} {
			time.Sleep(step.at - time.Since(start))
			report, err := c.Inspect(ctx)
			suite.Must(t, err)
			all := problems.Assess(report, time.Now()).Problems
			shows := func(kind problems.Kind) bool {
				return slices.ContainsFunc(all, func(p problems.Problem) bool { return p.Kind == kind && p.Subject == "b" })
			}
			if shows(problems.NotifyFails) != step.warns || !shows(problems.BadCrontab) {
				t.Errorf("after %v, the problems are %v", step.at, all)
			}
		}
		stop()
		running.Wait()
		suite.Must(t, c.Close())
	})
}

func TestRunThatIsRecordedJustBeforeAHandOverIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := highlandertest.New()
		a, b := cluster.Node("a"), cluster.Node("b")
		lease, err := a.Acquire(t.Context(), "job", highlander.AcquireOptions{})
		suite.Must(t, err)

		var calls []Message
		to := Receivers{Send: func(Message) {}, Notify: func(m Message) error {
			calls = append(calls, m)
			return nil
		}}
		var running sync.WaitGroup
		ctx, stop := context.WithCancel(t.Context())
		running.Go(func() { NewWatcher(a, Program{IDs: []string{"job"}}, to).Run(ctx) })
		time.Sleep(interval / 4)
		next := NewWatcher(b, Program{IDs: []string{"job"}}, to)
		running.Go(func() { next.Run(ctx) })
		time.Sleep(time.Minute)

		// Between two rounds, a records a run that was interrupted a while ago, and the job moves to b.
		// InRow is zero, because a later run has already succeeded.
		started := time.Now().Add(-2 * recoverAfter)
		failure := highlander.Failure{Tick: started, Time: started, Node: "c", Error: "interrupted"}
		lease.SetCondition(highlander.Condition{Failure: &failure})
		suite.Must(t, lease.Release(ctx))
		_, err = b.Acquire(ctx, "job", highlander.AcquireOptions{})
		suite.Must(t, err)
		next.Wake()

		time.Sleep(time.Minute)
		stop()
		running.Wait()
		suite.Must(t, errors.Join(a.Close(), b.Close()))
		expectTexts(t, calls, "job: last run failed", "job: recovered")
	})
}

// A late result has corrected an interrupted run between two rounds, so no cluster report shows the failure.
func TestRunThatIsCorrectedBeforeTheNextRoundIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := highlandertest.New().Node("a")
		_, err := c.Acquire(t.Context(), "job", highlander.AcquireOptions{})
		suite.Must(t, err)

		var sent, calls []Message
		w := NewWatcher(c, Program{IDs: []string{"job"}}, Receivers{
			Send: func(m Message) { sent = append(sent, m) },
			Notify: func(m Message) error {
				calls = append(calls, m)
				return nil
			},
		})
		var running sync.WaitGroup
		ctx, stop := context.WithCancel(t.Context())
		running.Go(func() { w.Run(ctx) })
		time.Sleep(time.Minute + interval/2)

		started := time.Now().Add(-2 * recoverAfter)
		failure := highlander.Failure{Tick: started, Time: started, Since: started, InRow: 1, Node: "b", Error: "interrupted"}
		w.NoteSent(OfFailure(ctx, "job", failure, false))

		time.Sleep(time.Minute)
		stop()
		running.Wait()
		suite.Must(t, c.Close())
		expectTexts(t, sent, "job: recovered")
		expectTexts(t, calls, "job: last run failed", "job: recovered")
	})
}

// slowStore needs longer than requestTimeout for each write.
type slowStore struct{ store.Store }

func (s slowStore) Swap(ctx context.Context, records ...store.Record) error {
	time.Sleep(requestTimeout * 3 / 2)
	return s.Store.Swap(ctx, records...)
}

func TestRecordIsSavedOnASlowServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := store.New(slowStore{storetest.NewServer().Open()}, store.Options{Clock: func() time.Duration { return time.Duration(time.Now().UnixNano()) }})
		suite.Must(t, err)
		defer func() { _ = c.Close() }() // the server may be too slow for it

		w := NewWatcher(c, Program{IDs: []string{"mailer"}}, Receivers{Send: func(Message) {}})
		w.await(t.Context(), nil)
		w.becomeReporter()
		if w.round(t.Context()); w.saved == nil {
			t.Error("the record is not saved, so --notify would not run")
		}
	})
}

// droppable is a store that refuses writes while its table is dropped.
type droppable struct {
	store.Store
	isDropped atomic.Bool
}

func (d *droppable) Swap(ctx context.Context, records ...store.Record) error {
	if d.isDropped.Load() {
		return errors.New("the table is missing")
	}
	return d.Store.Swap(ctx, records...)
}

// The nodes do not recreate a dropped table, so that it can be restored. Until then they read it as empty.
func TestMissingRecordsAreReportedAsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := storetest.NewServer()
		table := &droppable{Store: server.Open()}
		c, err := store.New(table, store.Options{Logger: suite.Logger(), Clock: func() time.Duration { return time.Duration(time.Now().UnixNano()) }})
		suite.Must(t, err)
		defer func() { suite.Must(t, c.Close()) }()

		var running sync.WaitGroup
		var sent []Message
		ctx, stop := context.WithCancel(t.Context())
		w := NewWatcher(c, Program{IDs: []string{"mailer"}}, Receivers{Send: func(m Message) { sent = append(sent, m) }})
		running.Go(func() { w.Run(ctx) })
		time.Sleep(time.Minute)

		table.isDropped.Store(true)
		server.Edit(func(values map[string]string) { clear(values) })
		time.Sleep(time.Minute)
		table.isDropped.Store(false)
		time.Sleep(time.Minute)
		stop()
		running.Wait()

		expectTexts(t, sent, "mailer: cluster does not answer", "mailer: cluster answers again")
	})
}

func TestTwoProgramsWithOneIDSendOneMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, calls := highlandertest.New(), make(chan Message, 10)
		to := Receivers{Send: func(Message) {}, Notify: func(m Message) error { calls <- m; return nil }}
		start := func(host string, work problems.Work, p Program) (stop func()) {
			c := cluster.Node(host)
			work.Publish(c, "shop")
			var running sync.WaitGroup
			ctx, cancel := context.WithCancel(t.Context())
			running.Go(func() { _, _ = c.Acquire(ctx, "shop", highlander.AcquireOptions{}) }) // a standby waits until ctx ends
			running.Go(func() { NewWatcher(c, p, to).Run(ctx) })
			running.Go(func() { WatchCluster(ctx, c, to) })
			synctest.Wait()
			return func() {
				cancel()
				running.Wait()
				suite.Must(t, c.Close())
			}
		}
		expectAfter := func(wait time.Duration, want ...string) {
			t.Helper()
			time.Sleep(wait)
			var got []Message
			for len(calls) > 0 {
				got = append(got, <-calls)
			}
			expectTexts(t, got, want...)
		}

		defer start("a", problems.Worker, Program{IDs: []string{"shop"}})()
		stop := start("b", problems.Crontab, OfCrontab("shop", []engine.Job{{}}))
		expectAfter(10 * time.Minute)
		expectAfter(time.Hour, "shop: id is shared")
		stop()
		expectAfter(time.Minute, "shop: recovered")
	})
}

// crowded is a node whose reports have 10,000 further ids.
type crowded struct {
	highlander.Cluster
	inspections int
}

func (c *crowded) Inspect(ctx context.Context) (highlander.Report, error) {
	c.inspections++
	report, err := c.Cluster.Inspect(ctx)
	report.IDs = append(report.IDs, make([]highlander.IDStatus, 10_000)...)
	return report, err
}

func TestWatcherInspectsALargeClusterLessOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &crowded{Cluster: highlandertest.New().Node("a")}
		ctx, cancel := context.WithTimeout(t.Context(), 55*time.Second)
		defer cancel()
		NewWatcher(c, OfGo(c), Receivers{}).Run(ctx)
		if c.inspections != 7 {
			t.Errorf("%d inspections, want one every 10 s, and one at the end", c.inspections)
		}
	})
}
