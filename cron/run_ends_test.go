package cron

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

// lastFailure returns the last failure of the job, or the zero value.
func (w *world) lastFailure() highlander.Failure {
	w.t.Helper()
	report, err := w.client.Inspect(w.t.Context())
	must(w.t, err)
	if failure := report.IDs[0].Failure; failure != nil {
		return *failure
	}
	return highlander.Failure{}
}

func (w *world) noteAlarm(_ context.Context, _ string, failure highlander.Failure, _ bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.alarms = append(w.alarms, failure.Error)
}

func (w *world) expectAlarms(want ...string) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Equal(w.alarms, want) {
		w.t.Errorf("the alarms are %q, want %q", w.alarms, want)
	}
}

type exitError int

func (e exitError) Error() string { return fmt.Sprint("exit ", int(e)) }
func (e exitError) ExitCode() int { return int(e) }

// The holder is cut off during a run. The next one cannot wait for its report, as a tick is due.
func TestGuessedInterruptionNeitherAlarmsEarlyNorDisplacesAFailure(t *testing.T) {
	const guess = "interrupted: the node died or lost the lease"
	for name, test := range map[string]struct {
		err      error
		backAt   string
		alarms   []string
		lastCode int
	}{
		"it has succeeded":          {nil, "1m18s", []string{"exit 7"}, 7},
		"it has failed":             {exitError(9), "1m18s", []string{"exit 7", "exit 9"}, 9},
		"its report comes too late": {nil, "1m30s", []string{"exit 7", guess}, 7},
		"its node stays away":       {nil, "1m30s", []string{"exit 7", guess}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			onServer(t, func(w *serverWorld) {
				job := Job{Schedule: "@every 5s", Run: func(ctx context.Context) error {
					switch TickOf(ctx).Sub(w.begin) {
					case 30 * time.Second:
						return exitError(7)
					case time.Minute:
						return errors.Join(taking(2*time.Second)(ctx), test.err)
					}
					return nil
				}}
				w.serve("a", job)
				w.until("10s")
				w.serve("b", job)

				w.until("1m1s")
				resume := w.clients["a"].CutSend()
				w.until(test.backAt)
				if test.lastCode != 0 {
					resume()
				}
				w.until("2m")
				w.expectAlarms(test.alarms...)
				if failure := w.lastFailure(); failure.ExitCode != test.lastCode || failure.InRow != 0 {
					w.t.Errorf("the last failure is %+v, want exit code %d and no series", failure, test.lastCode)
				}
			})
		})
	}
}

func TestHolderThatStopsPassesOnItsGuess(t *testing.T) {
	onServer(t, func(w *serverWorld) {
		job := Job{Schedule: "@every 5s", Run: taking(2 * time.Second)}
		w.serve("a", job)
		w.until("10s")
		stop := w.serve("b", job)

		w.until("1m1s")
		defer w.clients["a"].CutSend()()
		w.until("1m18s")
		w.expectAlarms()
		stop()
		w.until("1m21s")
		w.expectAlarms("interrupted: the node died or lost the lease")
	})
}

func TestFailedRunWhoseBackgroundIsStoppedIsOneFailure(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Timeout: time.Minute, Run: func(ctx context.Context) error {
			cronline.GoOnInBackground(ctx, exitError(3))
			return taking(time.Hour)(ctx)
		}})
		w.until("1h10m")
		w.expectAlarms("exit 3")
		if failure := w.lastFailure(); failure.ExitCode != 3 || failure.InRow != 1 {
			w.t.Errorf("the last failure is %+v", failure)
		}
	})
}

func TestCertainFailureDoesNotWaitBehindAGuess(t *testing.T) {
	now := at("2027-01-01T00:00:00Z")
	var q endQueue
	q.add(runEnd{hooks.RunEnd{Tick: now, Error: "guess"}, now.Add(reportWait)})
	q.add(runEnd{Tick: now.Add(time.Second), Error: "certain"})

	var got []string
	q.flush(now, func(end hooks.RunEnd) { got = append(got, end.Error) })
	if want := []string{"guess", "certain"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPasswordsOfAFailedRunAreNotStored(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Run: func(context.Context) error {
			return hooks.OutputError{Err: errors.New("dial postgres://app:s3cret@db"), Output: "+ PGPASSWORD=s3cret psql"}
		}})
		w.until("1h10m")

		const want = "dial postgres://app:xxxxx@db"
		if failure, run := w.lastFailure(), w.status().Results[0]; failure.Error != want || run.Error != want || failure.Output != "+ PGPASSWORD=xxxxx psql" {
			w.t.Errorf("the failure is %+v, and the result %+v", failure, run)
		}
	})
}

func TestQueryInTheErrorOfARunIsNotStored(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve("a", Job{Run: func(context.Context) error {
			return &url.Error{Op: "Get", URL: "https://shop/?key=" + strings.Repeat("s3cret", 100), Err: errors.New("refused")}
		}})
		w.until("1h10m")

		if got, want := w.status().Results[0].Error, `Get "https://shop/?xxxxx": refused`; got != want {
			w.t.Errorf("got %s, want %s", got, want)
		}
	})
}
