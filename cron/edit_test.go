package cron

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func TestEditOfWhatDecidesOnSkippedTicksIsRecorded(t *testing.T) {
	for name, test := range map[string]struct {
		job    Job
		isEdit bool
	}{
		"a restart":  {Job{}, false},
		"retries":    {Job{Retries: 1}, false},
		"a schedule": {Job{Schedule: "@daily"}, true},
		"a time-out": {Job{Timeout: time.Minute}, true},
		"overlap":    {Job{Overlap: true}, true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				stop := w.serve("a", Job{})
				w.until("1h30m")
				stop()
				w.serve("b", test.job)
				w.until("2h30m")

				var want time.Time
				if test.isEdit {
					want = w.begin.Add(90 * time.Minute)
				}
				if got := w.status().EditedAt; !got.Equal(want) {
					w.t.Errorf("edited at %v, want %v", got, want)
				}
			})
		})
	}
}

func TestEditOfACommandIsRecordedUnderItsNewID(t *testing.T) {
	now := at("2027-01-01T00:00:00Z")
	former, m := newTestStateMachine(t, Job{Schedule: "@hourly"}, now), newTestStateMachine(t, Job{Schedule: "@hourly"}, now)
	former.Origin.Source.Command, m.Origin.Source.Command = "report", "report --fast"
	former.noteEdit(now)

	m.inherit(former.state)
	m.noteEdit(now)
	if before, after := former.status().EditedAt, m.status().EditedAt; !before.IsZero() || !after.Equal(now) {
		t.Errorf("edited at %v, and then at %v", before, after)
	}
}

func TestDueTickRunsIfTheNewScheduleHasItToo(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Schedule: "0 1 * * *"})()
		w.until("1h40m")
		w.serve("b", Job{Schedule: "0 1,13 * * *"})
		w.expect("b 01:00+40m0s", "01:00 succeeded")
	})
}

func TestEditAfterADowntimeRecordsEachOverdueTick(t *testing.T) {
	for want, edited := range map[[2]string]Job{
		{"", "01:00 missed x3"}:                               {Schedule: "45 * * * *"},
		{"b 04:00+30m0s", "01:00 missed x2, 03:00 succeeded"}: {Zone: time.FixedZone("east", 3600)},
	} {
		t.Run(want[1], func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.serve("a", Job{})()
				w.until("3h30m")
				w.serve("b", edited)
				w.expect(want[0], want[1])
			})
		})
	}
}

func TestZoneOfAMoreFrequentScheduleAppliesFromTheChange(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Schedule: "0 1,3 * * *"})()
		w.until("1h40m")
		w.serve("b", Job{Schedule: "0 1,3 * * *", Zone: time.FixedZone("east", 3600)})
		w.until("2h")
		w.expect("b 03:00", "01:00 missed, 02:00 succeeded")
	})
}

// The job moves between zones at random times, some of them within a day of a tick, and crosses both changes of
// daylight saving time. Zones that are a whole day apart are left out, because a tick never starts twice.
func TestEachDateHasOneTickWhateverTheZone(t *testing.T) {
	named := []*time.Location{time.UTC}
	for _, name := range []string{"Asia/Tokyo", "America/Los_Angeles", "Europe/Berlin", "Asia/Kolkata", "Australia/Sydney"} {
		zone, err := LoadZone(name)
		must(t, err)
		named = append(named, zone)
	}
	fixed := append(named[:3:3], time.FixedZone("UTC+13", 13*3600), time.FixedZone("UTC-10", -10*3600))

	for schedule, zones := range map[string][]*time.Location{"@monthly": fixed, "30 23 * * 0": fixed, "@daily": named, "30 2 * * 1-5": named} {
		for seed := range uint64(20) {
			random, now := rand.New(rand.NewPCG(seed, 0)), time.Date(2030, 1, 10, 12, 0, 0, 0, time.UTC)
			planIn := func(zone *time.Location) *plan {
				p, err := newPlan(Job{ID: "job", Schedule: schedule, Zone: zone, Run: failing, Logger: slog.New(slog.DiscardHandler)})
				must(t, err)
				return p
			}
			utc := planIn(time.UTC)
			m := &stateMachine{state: newState(utc, now), plan: utc, log: utc.Logger, queueClient: queueClient{queue: standalone{context.Background()}}}

			for want := m.Next; now.Year() == 2030; {
				if next := now.Add(time.Duration(random.IntN(40*60)) * time.Minute); next.Before(m.Next) {
					now, m.plan = next, planIn(zones[random.IntN(len(zones))])
					m.adoptSchedule(now)
				} else {
					now = m.Next
				}
				if m.advance(now); m.Run == nil {
					continue
				}
				got := m.format(m.Run.Tick.time())
				if !strings.HasPrefix(got, want.Format(time.DateOnly)) || len(m.Counts) > 0 || isAhead(m.Last, now) {
					t.Fatalf("%s, seed %d: at %v the tick is %s, want the date of %v; counts: %v", schedule, seed, now, got, want, m.Counts)
				}
				m.dropRun(m.Run)
				want = utc.schedule.Next(want)
			}
		}
	}
}

func TestMonthThatHasRunDoesNotRunAgainInAZoneFurtherWest(t *testing.T) {
	west, err := LoadZone("America/Los_Angeles")
	must(t, err)
	for name, absence := range map[string]func(*world){
		"deploy": func(*world) {},
		"pause":  func(w *world) { must(w.t, w.client.PauseUntil(w.t.Context(), "job", time.Now().Add(2*time.Hour))) },
		"retired": func(w *world) {
			time.AfterFunc(time.Minute, func() { must(w.t, w.Node("operator").Forget(w.t.Context(), "job")) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				stop := w.serve("a", Job{Schedule: "0 1 1 * *"})
				w.until("2h")
				absence(w)
				stop()
				w.until("3h")
				w.serve("b", Job{Schedule: "0 1 1 * *", Zone: west})
				w.until("12h")
				w.expect("a 01:00", "01:00 succeeded")
				if got := fmt.Sprint(w.status().Next.In(west)); got != "2000-02-01 01:00:00 -0800 PST" {
					t.Errorf("the next tick is at %s", got)
				}
			})
		})
	}
}

func TestMonthThatHasBegunInTheNewZoneBeforeTheFirstDeployStillRuns(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Schedule: "0 1 1 * *"})()
		w.until("30m")
		w.serve("b", Job{Schedule: "0 1 1 * *", Zone: time.FixedZone("UTC+9", 9*3600)})
		w.expect("b 01:00+8h30m0s", "16:00 succeeded")
	})
}
