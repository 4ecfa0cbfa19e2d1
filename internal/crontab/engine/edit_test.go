package engine

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/store"
)

// often returns a line that is due every six minutes, and whose runs take d.
func often(id string, d time.Duration) Job {
	job := hourly(id, d)
	job.Schedule = "*/6 * * * *"
	return job
}

// release returns the line "backup" with its command in the folder of a release.
func release(name string, takes time.Duration) Job {
	job := often(name, takes)
	job.Text, job.Drain = "/srv/"+name+"/backup --all", 3*time.Hour
	return job
}

func TestPauseFollowsAnEditedLine(t *testing.T) {
	for name, schedule := range map[string]string{"short": "*/6  *  * * *", "long": strings.Repeat("0,", 60) + "*/6 * * * *"} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				v1, v2, v3, other := release("v1", 0), release("v2", 0), release("v3", 0), often("other", 0)
				v1.Schedule, v2.Schedule, v3.Schedule, other.Schedule = schedule, schedule, schedule, "9 0 * * *"
				a := w.serve("a", v1)
				must(t, w.client.Pause(t.Context(), "shop/v1"))
				a.reload(other, v2)
				w.until("10m")
				b := w.serve("b", v3)
				a.stop()
				w.until("13m")
				w.serve("c", v1)
				b.stop()
				w.until("19m")
				w.expectStarts("other@00:09/a")

				must(t, w.client.Resume(t.Context(), "shop/v1"))
				w.until("25m")
				w.expectStarts("other@00:09/a v1@00:24/c")
				if got := w.status("shop/v1").Counts; got != (cron.Counts{Succeeded: 1, Paused: 3}) {
					t.Errorf("the line has %+v", got)
				}
			})
		})
	}
}

func TestEditedLineWaitsForItsRunAcrossReloads(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := w.serve("a", release("v1", 15*time.Minute))
		w.until("7m")
		a.reload(release("v2", 0))
		w.until("13m")
		a.reload(release("v3", 0))
		w.until("25m")
		w.expectStarts("v1@00:06/a v3@00:24/a")
		w.expectIDs("shop shop/v3")
		if got := w.status("shop/v3").Counts; got != (cron.Counts{Succeeded: 2, Skipped: 2}) {
			t.Errorf("the line has %+v", got)
		}
	})
}

func TestEditedLineWaitsForARunThatDrainsOnAnotherNode(t *testing.T) {
	for name, last := range map[string]string{"rollout": "v2", "rollback": "v1"} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				a := w.serve("a", release("v1", 15*time.Minute))
				b := w.serve("b", release("v2", 0))
				w.until("7m")
				a.stop()
				w.until("13m")
				w.serve("c", release(last, 0))
				b.stop()
				w.until("25m")
				w.expectStarts("v1@00:06/a " + last + "@00:24/c")
				w.expectIDs("shop shop/" + last)
			})
		})
	}
}

// The first save of an edited line also prepares its first run. At one of the times, the next change comes during
// that save.
func TestEditedLineWaitsForARunThatStartsAsItIsReplaced(t *testing.T) {
	v1, v2, v3 := release("v1", 15*time.Minute), release("v2", 15*time.Minute), release("v3", 15*time.Minute)
	for name, replace := range map[string]func(a *replica){
		"revert":    func(a *replica) { a.reload(v1) },
		"edit":      func(a *replica) { a.reload(v3) },
		"hand-over": func(a *replica) { a.stop() },
	} {
		for delay := time.Duration(0); delay < 12*writeTime; delay += writeTime / 2 {
			t.Run(name+" after "+delay.String(), func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					w.wrap = func(s store.Store) store.Store { return slowStore{s} }
					a := w.serve("a", v1)
					w.serve("b", v3)
					time.Sleep(time.Until(w.begin.Add(6*time.Minute - writeTime/4)))
					a.reload(v2)
					time.Sleep(delay)
					replace(a)

					w.until("20m")
					w.mu.Lock()
					defer w.mu.Unlock()
					if len(w.starts) != 1 {
						t.Errorf("the line has started as %v, want one run", w.starts)
					}
				})
			})
		}
	}
}

func TestEditedLineRecordsTheRunOfADeadHolder(t *testing.T) {
	for name, change := range map[string]func(*Job){
		"plain":   func(*Job) {},
		"overlap": func(job *Job) { job.Overlap = true },
		"rerun":   func(job *Job) { job.Rerun = true },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				v1, v2 := release("v1", time.Hour), release("v2", 0)
				change(&v1)
				change(&v2)
				w.ttl = time.Minute
				a := w.serve("a", v1)
				w.serve("b", v2)
				w.until("7m")
				a.cutOff()
				w.until("11m")
				w.expectIDs("shop shop/v2")
				if got := w.status("shop/v2").Counts; got != (cron.Counts{Interrupted: 1}) {
					t.Errorf("the line has %+v", got)
				}
				w.until("13m")
				w.expectStarts("v1@00:06/a v2@00:12/b")
			})
		})
	}
}

// The save of a arrives after b has read the state of v1, and has started the tick as v2.
func TestDelayedSaveRepeatsNoTickWhenAnEditIsReverted(t *testing.T) {
	for name, takes := range map[string]time.Duration{"after the run": 0, "during the run": 3 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				v1, v2 := release("v1", takes), release("v2", takes)
				v1.Overlap, v2.Overlap = true, true
				w.ttl = time.Minute
				a := w.serve("a", v1)
				b := w.serve("b", v2)
				w.until("5m59.999s")
				heal := a.cutOff()
				w.until("8m")
				heal()
				w.until("8m10s")
				b.reload(v1)
				w.until("13m")
				w.expectStarts("v1@00:12/b v2@00:06/b")
			})
		})
	}
}

func TestEditedLineWithOverlapDoesNotWait(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := w.serve("a", release("v1", 9*time.Minute))
		v2 := release("v2", 0)
		v2.Overlap = true
		w.serve("b", v2)
		w.until("7m")
		a.stop()
		w.until("13m")
		w.expectStarts("v1@00:06/a v2@00:12/b")
	})
}

// The pairing is a guess, so the new command must not run for a tick of the old one.
func TestRunOfTheOldCommandIsNotRetriedWithTheNewOne(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		v1, v2 := release("v1", 0), release("v2", 0)
		v1.Retries, v2.Retries = 1, 1
		v1.Run = func(context.Context) error {
			time.Sleep(2 * time.Minute)
			return errors.New("no space left")
		}
		a := w.serve("a", v1)
		w.until("7m")
		a.reload(v2)
		w.until("11m")
		w.expectStarts("v1@00:06/a")
	})
}

const writeTime = 10 * time.Millisecond

// slowStore is a store whose writes take writeTime.
type slowStore struct{ store.Store }

func (s slowStore) Swap(ctx context.Context, records ...store.Record) error {
	time.Sleep(writeTime)
	return s.Store.Swap(ctx, records...)
}

// The failure of an id is written after its checkpoint. Without it, no recovery would be reported.
func TestEditedLineKeepsTheFailureOfItsLastRun(t *testing.T) {
	for name, deploy := range map[string]func(w *world, a *replica, v2 Job){
		"reload": func(_ *world, a *replica, v2 Job) { a.reload(v2) },
		"reload in an outage": func(w *world, a *replica, v2 Job) {
			w.until("7m59s")
			heal := a.cutOff()
			w.until("8m1s")
			a.reload(v2)
			w.until("8m2s")
			heal()
		},
		"rollout": func(w *world, a *replica, v2 Job) {
			w.serve("b", v2)
			a.stop()
		},
		"dead holder": func(w *world, a *replica, v2 Job) {
			w.serve("b", v2)
			a.cutOff()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				v1 := release("v1", 2*time.Minute)
				run := v1.Run
				v1.Run = func(ctx context.Context) error { return errors.Join(run(ctx), errors.New("no space")) }
				w.ttl, w.wrap = time.Minute, func(s store.Store) store.Store { return slowStore{s} }
				a := w.serve("a", v1)
				w.until("7m")
				deploy(w, a, release("v2", 0))

				w.until("11m")
				w.expectIDs("shop shop/v2")
				report, err := w.operator.Inspect(t.Context())
				must(t, err)
				if f := report.IDs[1].Failure; f == nil || f.InRow != 1 || !f.Tick.Equal(w.begin.Add(6*time.Minute)) {
					t.Errorf("the line has the failure %+v", f)
				}
			})
		})
	}
}

func TestInterruptedRunIsLoggedAtRetirementOnlyIfItsLineIsGone(t *testing.T) {
	for name, c := range map[string]struct {
		jobs []Job
		want int
	}{
		"edited":  {[]Job{release("v2", 0)}, 0},
		"removed": {nil, 1},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				var log lockedText
				w.ttl = time.Minute
				a := w.serve("a", release("v1", time.Hour))
				w.serveSet("b", Config{Name: "shop", Logger: slog.New(slog.NewTextHandler(&log, nil))}, c.jobs...)
				w.until("7m")
				a.cutOff()
				w.until("11m")
				if log.count("is retired") != 1 || log.count("no longer in the crontab was interrupted") != c.want {
					t.Errorf("want %d warnings in the log:\n%s", c.want, &log.text)
				}
			})
		})
	}
}

// The id is retired when its run has stopped, and its reply with it.
func TestStopSucceedsForAJobThatIsThenRetired(t *testing.T) {
	line := release("v1", time.Hour)
	for name, edit := range map[string]struct {
		lines   []Job
		wantIDs string
	}{
		"new id":      {[]Job{withID("named", line)}, "shop shop/named"},
		"new command": {[]Job{release("v2", time.Hour)}, "shop shop/v2"},
		"removed":     {nil, "shop"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				a := w.serve("a", line)
				w.until("7m")
				a.reload(edit.lines...)
				w.until("8m")

				slow := *w.client
				slow.Inspect = func(ctx context.Context) (highlander.Report, error) {
					time.Sleep(5 * time.Second)
					return w.client.Inspect(ctx)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				must(t, slow.Stop(ctx, "shop/v1"))
				w.expectIDs(edit.wantIDs)
				if err := slow.Stop(ctx, "shop/v1"); !errors.Is(err, highlander.ErrUnknownID) {
					t.Errorf("a stop of the retired job returned %v", err)
				}
			})
		})
	}
}
