package engine

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander/cron"
	"highlander/store"
)

// command returns a line whose command reads the date in UTC.
func command(id, schedule string, takes time.Duration) Job {
	job := hourly(id, takes)
	job.Schedule, job.DateZone = schedule, time.UTC
	return job
}

func TestCommandCatchesUpOnlyOnTheDayOfItsTick(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const late = "59 23 * * *"
		east, west, patient, function := command("east", late, 0), command("west", "59 22 * * *", 0), command("patient", late, 0), command("function", late, 0)
		east.DateZone = time.FixedZone("east", 3600)
		west.Zone = time.FixedZone("west", -3600)
		patient.MaxLate, function.DateZone = time.Hour, nil
		lines := []Job{command("rotate", late, 0), command("hourly", "59 * * * *", 0), east, west, patient, function}

		w.until("23h57m")
		w.serve("a", lines...).stop()
		w.until("24h1m")
		w.serve("b", lines...)
		w.expectStarts("east@23:59/b function@23:59/b hourly@23:59/b patient@23:59/b")

		tick := w.begin.Add(24*time.Hour - time.Minute)
		expectFailures := func(want int) {
			t.Helper()
			report, err := w.operator.Inspect(t.Context())
			must(t, err)
			for _, id := range report.IDs {
				if f := id.Failure; id.ID == "shop/rotate" && (f == nil || f.InRow != want || !f.Tick.Equal(tick)) {
					t.Errorf("the last failure is %+v, want %d in a row", f, want)
				}
			}
		}
		if s := w.status("shop/rotate"); s.Counts != (cron.Counts{Missed: 1}) || s.Results[0].Error == "" {
			t.Errorf("the status is %+v", s)
		}
		expectFailures(1)
		must(t, w.client.TriggerTick(t.Context(), "shop/rotate", tick))
		w.until("24h2m")
		expectFailures(0)
	})
}

func TestQueuedCommandStartsAfterMidnight(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.maxRuns = 1
		lines := []Job{
			command("first", "50 23 * * *", 15*time.Minute), command("second", "51 23 * * *", 15*time.Minute), command("third", "52 23 * * *", 0),
		}
		w.until("23h49m")
		a := w.serve("a", lines...)
		w.until("24h10m")
		w.serve("b", lines...)
		a.stop()
		w.until("24h30m")
		w.expectStarts("first@23:50/a second@23:51/a third@23:52/b")
	})
}

// evening is like command, in a zone where the test begins at 23:55.
func evening(id, schedule string, takes time.Duration) Job {
	job := command(id, schedule, takes)
	job.Zone = time.FixedZone("evening", -5*60)
	job.DateZone = job.Zone
	return job
}

// backupAndPurge is a crontab whose purge depends on its backup.
func backupAndPurge() []Job {
	return []Job{evening("purge", "0 0 * * *", 0), evening("backup", "59 23 * * *", 0), evening("sync", "2 * * * *", 0)}
}

// downOver serves lines, apart from the time between from and to.
func (w *world) downOver(from, to string, lines ...Job) *replica {
	w.until(from)
	w.serve("a", lines...).stop()
	w.until(to)
	return w.serve("b", lines...)
}

func (w *world) expectAlarms(want string) {
	w.t.Helper()
	report, err := w.operator.Inspect(w.t.Context())
	must(w.t, err)
	var failed, failing []string
	for _, id := range report.IDs {
		if id.Failure != nil && id.Failure.InRow > 0 {
			failed = append(failed, id.ID)
		}
		if status, _ := cron.DecodeStatus(id.Checkpoint); status.IsFailing() {
			failing = append(failing, id.ID)
		}
	}
	if strings.Join(failed, " ") != want || strings.Join(failing, " ") != want {
		w.t.Errorf("%q have a last failure, and %q are failing; want %s", failed, failing, want)
	}
}

func TestLineDoesNotCatchUpAfterAnEarlierTickWasDropped(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.downOver("2m", "10m", backupAndPurge()...)
		w.expectStarts("")
		w.expectAlarms("shop/backup shop/purge")
		if s := w.status("shop/sync"); s.Counts != (cron.Counts{Missed: 1}) || !strings.HasPrefix(s.Results[0].Error, "shop/backup has missed") {
			t.Errorf("the hourly line has the status %+v", s)
		}

		w.until("1h8m")
		w.expectStarts("sync@01:02/b")
	})
}

func TestLaterDowntimeCatchesUpAgain(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		lines := []Job{evening("backup", "59 23 * * *", 0), evening("report", "20 0 * * *", 0)}
		b := w.downOver("2m", "10m", lines...)
		w.until("20m")
		b.stop()
		w.until("30m")
		w.serve("c", lines...)
		w.expectStarts("report@00:20/c")
	})
}

func TestWhichDroppedTicksHoldBackWhichLines(t *testing.T) {
	limited := func(job Job, maxLate time.Duration) Job { job.MaxLate = maxLate; return job }
	function := evening("function", "0 0 * * *", 0)
	function.DateZone = nil
	backup, purge := evening("backup", "59 23 * * *", 0), evening("purge", "0 0 * * *", 0)

	for name, c := range map[string]struct {
		lines []Job
		want  string
	}{
		"a limit drops the earlier tick":     {[]Job{limited(backup, time.Minute), purge}, ""},
		"a limit drops a tick of today":      {[]Job{limited(evening("remind", "0 0 * * *", 0), time.Second), evening("report", "1 0 * * *", 0)}, "report@00:01/b"},
		"a limit lets the earlier tick run":  {[]Job{limited(backup, time.Hour), purge}, "backup@23:59/b purge@00:00/b"},
		"the later line has a limit":         {[]Job{backup, limited(purge, time.Hour)}, "purge@00:00/b"},
		"the later job is a function":        {[]Job{backup, function}, "function@00:00/b"},
		"a frequent line drops a tick":       {[]Job{limited(evening("beat", "59 * * * *", 0), time.Second), purge}, "purge@00:00/b"},
		"a later tick replaces a missed one": {[]Job{evening("poll", "*/2 * * * *", 0), purge}, "poll@00:04/b purge@00:00/b"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.downOver("2m", "10m", c.lines...)
				w.expectStarts(c.want)
			})
		})
	}
}

func TestTickThatRunsOutOfTimeInTheQueueHoldsNothingBack(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.maxRuns = 1
		remind := evening("remind", "58 23 * * *", 0)
		remind.MaxLate = 5 * time.Minute
		w.serve("a", evening("long", "57 23 * * *", time.Hour), remind, evening("report", "2 0 * * *", 0))
		w.until("1h6m")
		w.expectStarts("long@23:57/a report@00:02/a")
	})
}

// The first node after the downtime loses its server at a random write, or the downtime is an outage that begins
// at a random time before the backup's save ends. Whatever was saved by then, the purge never runs without the backup.
func TestPurgeNeverRunsWithoutItsBackup(t *testing.T) {
	for seed := range uint64(30) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				random := rand.New(rand.NewPCG(seed, 0))
				lines := backupAndPurge()
				w.ttl = time.Minute
				random.Shuffle(len(lines), reflect.Swapper(lines))
				w.until("2m")
				if seed%2 == 0 {
					a := w.serve("a", lines...)
					synctest.Sleep(time.Duration(random.IntN(118)) * time.Second)
					heal := a.cutOff()
					w.until("6m")
					heal()
				} else {
					w.serve("a", lines...).stop()
					w.until("10m")
					w.wrap = func(s store.Store) store.Store { return &dyingStore{Store: s, writes: random.Int64N(16)} }
					w.serve("b", lines...)
					w.wrap = nil
					w.serve("c", lines...)
				}

				w.until("14m")
				if backup, purge := w.status("shop/backup").Counts, w.status("shop/purge").Counts; backup != (cron.Counts{Missed: 1}) || purge != backup {
					t.Errorf("the backup has the counts %+v, and the purge %+v", backup, purge)
				}
			})
		})
	}
}

// dyingStore loses all writes after the given number.
type dyingStore struct {
	store.Store
	writes int64
	made   atomic.Int64
}

func (s *dyingStore) Swap(ctx context.Context, records ...store.Record) error {
	if s.made.Add(1) > s.writes {
		return errors.New("the node has died")
	}
	return s.Store.Swap(ctx, records...)
}
