package engine

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/base/async"
)

// daemons returns a maker of @reboot lines, of which only one may run at a time.
func daemons(t *testing.T) func(id string) Job {
	var running atomic.Int32
	return func(id string) Job {
		return Job{Text: "./" + id, ID: id, Schedule: "@reboot", Run: func(ctx context.Context) error {
			defer running.Add(-1)
			if running.Add(1) > 1 {
				t.Error("two daemons run")
			}
			<-ctx.Done()
			return nil
		}}
	}
}

func TestEditedDaemonReplacesTheOldOne(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		daemon := daemons(t)
		a := w.serve("a", daemon("old"))
		w.until("10m")
		a.reload(daemon("edited"))
		w.until("10m5s")
		a.reload(daemon("edited"), same) // while the old one drains
		w.until("20m")
		a.reload()
		w.until("30m")
		w.expectStarts("edited@00:10/a old@00:00/a")
		w.expectIDs("shop")
	})
}

func TestNewLineDoesNotWaitForARemovedDaemonToDrain(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		daemon := daemons(t)("daemon")
		daemon.Drain = time.Hour
		a := w.serve("a", daemon)
		w.until("5m")
		a.reload(often("added", 0))
		w.until("7m")
		w.expectStarts("added@00:06/a daemon@00:00/a")
	})
}

func TestEditedDaemonWaitsAcrossAChangeOfHolder(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		daemon := daemons(t)
		a := w.serve("a", daemon("old"))
		b := w.serve("b", daemon("edited"))
		a.stop()
		w.until("10s")
		b.stop()
		w.serve("c", daemon("edited"))
		w.until("1m")
		w.expectStarts("edited@00:00/c old@00:00/a")
		w.expectIDs("shop shop/edited")
	})
}

func TestRemovedDaemonIsStoppedAlthoughItsLineHasGotTicks(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		daemon := daemons(t)("daemon")
		a := w.serve("a", daemon)
		w.until("10m")
		daemon.Schedule = "@daily"
		a.reload(daemon)
		w.until("20m")
		a.reload()
		w.until("30m")
		w.expectIDs("shop")
	})
}

func TestRebootLineDoesNotRunAgainForANewID(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		once := hourly("once", 0)
		once.Schedule = "@reboot"
		daemon := daemons(t)("daemon")
		var monitored []string
		a := w.serveSet("a", Config{Name: "shop", OnChange: func(_ []*highlander.Singleton, jobs []*cron.Scheduler) {
			monitored = []string{jobs[0].ID(), jobs[1].ID()}
		}}, once, daemon)
		w.until("10m")
		a.reload(withID("once2", once), withID("daemon2", daemon))
		w.until("20m")
		w.expectStarts("daemon@00:00/a once@00:00/a")
		w.expectIDs("shop shop/daemon shop/once2")
		if slices.Sort(monitored); !slices.Equal(monitored, []string{"shop/daemon", "shop/once2"}) {
			t.Errorf("the jobs %q are monitored", monitored)
		}
	})
}

func TestDaemonDoesNotKeepPlacementWaiting(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		daemon := daemons(t)("daemon")
		w.serve("a", daemon)
		w.until("10m")
		w.serveSet("b", Config{Name: "shop", Options: preferred}, daemon)
		w.until("20m")
		w.expectStarts("daemon@00:00/a daemon@00:10/b")
	})
}

func TestDaemonWaitsForTheLatestOfItsPredecessors(t *testing.T) {
	third := daemons(t)("third").inSet("shop")
	removed := []removedJob{{inPreviousVersion: false}, {inPreviousVersion: true}}
	for i, id := range []string{"first", "second"} {
		removed[i].ID, removed[i].kind = id, third.schedule.Kind
	}
	if got := predecessors([]Job{third}, removed)[third.ID]; got.ID != "second" {
		t.Errorf("it replaces %q", got.ID)
	}
}

func TestPausedDaemonStartsUnderANewIDWhenItIsResumed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		daemon := daemons(t)("daemon")
		a := w.serve("a", daemon)
		b := w.serve("b", daemon)
		must(t, w.client.Pause(t.Context(), "shop/daemon"))
		a.stop()
		w.until("10m")
		b.reload(withID("named", daemon))
		w.until("20m")
		must(t, w.client.Resume(t.Context(), "shop/named"))
		w.until("30m")
		w.expectStarts("daemon@00:00/a named@00:20/b")
	})
}

func TestRebootLineDoesNotRunAgainWhenAllIDsChange(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		once := hourly("once", 0)
		once.Schedule = "@reboot"
		lines := []Job{once, old, same, edited}
		a := w.serve("a", lines...)
		for round := range 50 {
			var renamed []Job
			for _, line := range lines {
				renamed = append(renamed, withID(fmt.Sprint(line.ID, round), line))
			}
			a.reload(renamed...)
			w.until(fmt.Sprint(10*(round+1), "s"))
		}
		w.expectStarts("once@00:00/a")
	})
}

// stallingLog returns a logger that blocks its caller for a minute if a line has the attribute stallAt.
func stallingLog(stallAt slog.Attr) *slog.Logger {
	stall := func(_ []string, attr slog.Attr) slog.Attr {
		if attr.Equal(stallAt) {
			time.Sleep(time.Minute)
		}
		return attr
	}
	return async.AtOnce(slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{ReplaceAttr: stall})))
}

// The run ends after the holder has decided to keep the former id, and before it has opened the line.
func TestRebootLineThatBecomesIdleDuringAReloadDoesNotRunAgain(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		once := hourly("once", 150*time.Second)
		once.Schedule = "@reboot"
		log := stallingLog(slog.String("new", "shop/third"))
		a := w.serveSet("a", Config{Name: "shop", Logger: log}, once)
		a.reload(withID("second", once))
		w.until("2m")
		a.reload(withID("third", once))
		w.until("7m")
		w.expectStarts("once@00:00/a")
		w.expectIDs("shop shop/third")
	})
}

// The line becomes idle after the holder has seen that it is not ready to rename.
func TestRebootLineThatHasJustBecomeIdleKeepsItsFormerID(t *testing.T) {
	g, l := openLine(t, noLease{})
	job := daemons(t)("daemon").inSet("shop")
	former := &removedJob{ID: same.ID, origin: job.origin, inPreviousVersion: true}
	h := &nameHolder{group: g, log: quiet}
	l.open(h.underFormerID(job, former), nil)
	l.Enter()
	l.Leave(true)

	if _, ok := h.aliasOf(job, former); !ok {
		t.Error("the line joins as at a take-over, and so runs again")
	}
}
