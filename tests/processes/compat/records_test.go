package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/hooks"
	"highlander/internal/ops/alarm"
	"highlander/internal/ops/problems"
	"highlander/internal/test/suite"
	"highlander/store"
	"highlander/store/storetest"
)

// An id that is not valid in a key, and the key that 0.1 derives from it.
const (
	reportID  = "Nightly Report"
	reportKey = "id/nightly-report/6dfbb367813ae25da6d5192b00a42d2a"
)

func TestRecordsAreWrittenWithTheFieldsOfFormat1(t *testing.T) {
	server, written := storetest.NewServer(), new(writeLog)
	holder := openNode(t, recordingStore{server.Open(), written})
	standby := openNode(t, recordingStore{server.Open(), written})

	moveRequests := make(chan struct{}, 1)
	lease, err := holder.Acquire(t.Context(), reportID, highlander.AcquireOptions{Meta: "first", OnMove: func() {
		select {
		case moveRequests <- struct{}{}:
		default:
		}
	}})
	must(t, err)
	acquired := make(chan error, 1)
	go func() {
		_, err := standby.Acquire(t.Context(), reportID, highlander.AcquireOptions{Meta: "second"})
		acquired <- err
	}()
	eventually(t, "a move", func() error { return holder.Move(t.Context(), reportID, "") })
	<-moveRequests
	must(t, lease.Release(t.Context()))
	must(t, <-acquired)
	must(t, holder.Close())

	if err := hasFields(written.under(reportKey),
		"record.id string", "record.token float64", "record.since string", "record.move float64",
		"record.holder string", "record.meta string", "record.heir string", "record.heir_meta string",
	); err != nil {
		t.Error("the record of an id:", err)
	}
	if err := hasFields(written.under("node/"),
		"record.node string", "record.process string", "record.since string",
		"record.ttl_ms float64", "record.beat float64", "record.ended bool",
	); err != nil {
		t.Error("the record of a session:", err)
	}
}

func TestRecordsOfFormat1AreRead(t *testing.T) {
	server := storetest.NewServer()
	server.Edit(func(values map[string]string) {
		values["node/a-1-1"] = `{"node":"a#1","since":"2026-01-02T03:04:05Z","ttl_ms":600000,"beat":7}`
		values["node/b-2-1"] = `{"node":"b#2","since":"2026-01-02T03:04:05Z","ttl_ms":600000,"beat":7}`
		values["node/c-3-1"] = `{"node":"c#3","since":"2026-01-02T03:04:05Z","ttl_ms":600000,"beat":7,"ended":true}`
		values[reportKey] = `{"id":"Nightly Report","token":1798164316428,"since":"2026-01-02T03:04:05Z",` +
			`"holder":"node/a-1-1","meta":"first","heir":"node/b-2-1","heir_meta":"second"}`
		values["id/orphan"] = `{"id":"orphan","token":4000000000000000,"since":"2026-01-02T03:04:05Z","holder":"node/c-3-1"}`
	})
	node := openNode(t, server.Open())

	holders, err := node.Holders(t.Context())
	must(t, err)
	want := highlander.Holder{
		ID: reportID, Node: "a#1", Meta: "first", Token: 1798164316428, Next: "b#2",
		Since: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC),
	}
	if !slices.Equal(holders, []highlander.Holder{want}) {
		t.Errorf("the holders are %+v, want %+v", holders, want)
	}

	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	defer cancel()
	lease, err := node.Acquire(ctx, "orphan", highlander.AcquireOptions{})
	must(t, err)
	if lease.Token() <= 4000000000000000 {
		t.Errorf("token %d is not above the stored one", lease.Token())
	}
}

// apidiff checks the numbers; logs, the file of events and /healthz have the names.
func TestNamesOfEventsAndStatesStay(t *testing.T) {
	for value, want := range map[fmt.Stringer]string{
		highlander.EventWaiting: "waiting", highlander.EventAcquired: "acquired", highlander.EventStarted: "started",
		highlander.EventFailed: "failed", highlander.EventStopping: "stopping", highlander.EventOverrun: "overrun",
		highlander.EventStopped: "stopped", highlander.EventLost: "lost", highlander.EventDone: "done",
		highlander.EventGaveUp: "gave-up", highlander.EventReleased: "released",
		highlander.EventHandOver: "hand-over", highlander.EventBackoff: "backoff", highlander.EventCheckFailed: "check-failed",
		highlander.EventUnhealthy: "unhealthy", highlander.EventIneligible: "ineligible", highlander.EventEligible: "eligible",
		highlander.EventRestarted: "restarted",

		highlander.Idle: "idle", highlander.Waiting: "waiting", highlander.Running: "running",
		highlander.Stopping: "stopping", highlander.Done: "done",
		highlander.BackingOff: "backing-off", highlander.Ineligible: "ineligible",
	} {
		if got := value.String(); got != want {
			t.Errorf("%T %q is now %q", value, want, got)
		}
	}
}

// The names appear in JSON, in the labels of highlander_problem, and in HIGHLANDER_PROBLEM.
func TestNamesOfProblemsStay(t *testing.T) {
	for got, want := range map[problems.Kind]string{
		problems.NoHolder: "no holder", problems.CrashLoop: "crash loop", problems.Stuck: "stuck", problems.Failed: "failed",
		problems.Unsteady: "failed recently", problems.NoStandby: "no standby", problems.RunHangs: "run hangs",
		problems.RunFailed: "last run failed", problems.TickMissed: "last tick missed", problems.Overdue: "overdue",
		problems.ClockAhead: "clock ahead", problems.Paused: "paused", problems.RunSlow: "run is slow",
		problems.HolderSilent: "holder silent", problems.RanTwice: "ran twice", problems.HeldTwice: "held twice",
		problems.BadRevision: "bad revision", problems.BadCrontab: "bad crontab", problems.EmptyCrontab: "empty crontab",
		problems.CopiesDiffer: "copies differ", problems.WorkPaused: "new work paused", problems.RidingOut: "riding out",
		problems.Unreachable: "unreachable", alarm.NoAnswer: "cluster does not answer",
		problems.ClosedPort: "closed port", problems.UnsafeQuorum: "unsafe quorum", problems.BadFolder: "bad state folder",
		problems.NoSpareHost: "no spare host", problems.SkipsTicks: "keeps skipping ticks", problems.LongQueued: "queued too long",
		problems.NotifyFails: "notify fails", problems.StaleCrontab: "stale crontab",
		problems.InterruptedOften: "keeps being interrupted", problems.Interrupted: "interrupted repeatedly",
		problems.SharedID: "id is shared", problems.InCron: "cron runs it too", problems.UnreadFile: "unread crontab",
		problems.TwoPrograms: "two programs",
	} {
		if string(got) != want {
			t.Errorf("the problem %q is now %q", want, got)
		}
	}
	for got, want := range map[problems.Severity]string{problems.OK: "ok", problems.Warning: "warning", problems.Error: "error"} {
		if string(got) != want {
			t.Errorf("the severity %q is now %q", want, got)
		}
	}
}

// A node publishes this hint while its --notify keeps failing, and the status of the last release reads it. With
// real processes, that takes three calls in 15 s.
func TestHintOfFailingNotifyStays(t *testing.T) {
	const hint = "notify_fails=true"
	if got := (hooks.Hint{NotifyFails: true}).String(); got != hint {
		t.Errorf("the hint %q is now %q", hint, got)
	}
	report := highlander.Report{Members: []highlander.Member{{Node: "a#1", Hint: hint}}}
	if got := problems.Assess(report, time.Now()).Problems; len(got) != 1 || got[0].Kind != problems.NotifyFails {
		t.Errorf("the problems are %+v", got)
	}
}

// The hint is tested in memory, because a real process publishes it only in a setup that needs a mount.
func TestHintOfAStaleCrontabStays(t *testing.T) {
	const hint = "crontab=&digest=bc462b&jobs=2&stale=true"
	if got := (hooks.Hint{Crontab: &hooks.CrontabCopy{Jobs: 2, Digest: "bc462b", Stale: true}}).String(); got != hint {
		t.Errorf("the hint %q is now %q", hint, got)
	}
	report := highlander.Report{Members: []highlander.Member{{Node: "a#1", Hint: hint}}}
	if got := problems.Assess(report, time.Now()).Problems; len(got) != 1 || got[0].Kind != problems.StaleCrontab {
		t.Errorf("the problems are %+v", got)
	}
}

// The command prints these types, but the fields appear only in states that take long to reach with
// real processes. apidiff ignores their tags.
func TestNamesOfRareFieldsStay(t *testing.T) {
	now := time.Now()
	text, err := json.Marshal(map[string]any{
		"history": highlander.LeaseEnd{OverlapSince: now, Server: "slow"},
		"failure": highlander.Failure{LongestRun: time.Second, Stuck: true},
		"member":  highlander.Member{Warnings: highlander.MemberWarnings{Port: "closed"}},
		"job":     cron.Status{PausedByCrontab: true, PausedAt: now, ResumedAt: now, CrontabPausedAt: now, CrontabResumedAt: now, Queued: true},
	})
	must(t, err)
	must(t, hasFields(string(text),
		"history.overlap_since string", "history.server string",
		"failure.longest_run_ns float64", "failure.stuck bool", "member.warnings.port string",
		"job.paused_by_crontab bool", "job.paused_at string", "job.resumed_at string",
		"job.crontab_paused_at string", "job.crontab_resumed_at string", "job.queued bool",
	))
}

func openNode(t *testing.T, s store.Store) *store.Cluster {
	t.Helper()
	node, err := store.New(s, store.Options{TTL: 10 * time.Minute, Logger: suite.Logger()})
	must(t, err)
	t.Cleanup(func() { must(t, node.Close()) })
	return node
}

// recordingStore logs what is written. It is a store.DeathProver, so that sessions name their
// process, but it never proves a death.
type recordingStore struct {
	store.Store
	log *writeLog
}

func (s recordingStore) Swap(ctx context.Context, records ...store.Record) error {
	s.log.add(records)
	return s.Store.Swap(ctx, records...)
}

func (recordingStore) Process() string { return "process" }

func (recordingStore) AwaitDeath(ctx context.Context, _ string) error {
	<-ctx.Done()
	return ctx.Err()
}

type writeLog struct {
	mu      sync.Mutex
	records []store.Record
}

func (l *writeLog) add(records []store.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.records = append(l.records, records...)
}

// under returns the values written under a key prefix as JSON: {"record": [VALUE, ...]}.
func (l *writeLog) under(prefix string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var values []string
	for _, r := range l.records {
		if strings.HasPrefix(r.Key, prefix) && r.Value != "" {
			values = append(values, r.Value)
		}
	}
	return `{"record":[` + strings.Join(values, ",") + `]}`
}
