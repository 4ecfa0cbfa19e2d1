package notify_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/highlandertest"
	"highlander/internal/crontab/engine"
	"highlander/internal/hooks"
	"highlander/internal/ops/alarm"
	"highlander/internal/test/suite"
	"highlander/memory"
	"highlander/notify"
	"highlander/ui"
)

func TestMain(m *testing.M) {
	slog.SetDefault(suite.Logger())
	os.Exit(m.Run())
}

// world is a cluster in virtual time, and the messages that its programs have sent.
type world struct {
	*testing.T
	*highlandertest.Cluster
	sent     chan notify.Message
	isMended atomic.Bool
}

func inWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		test(&world{T: t, Cluster: highlandertest.New(), sent: make(chan notify.Message, 1000)})
	})
}

func (w *world) send(_ context.Context, m notify.Message) error {
	w.sent <- m
	return nil
}

// start serves services under a supervisor, until stop is called or the test ends.
func (w *world) start(services ...highlander.Service) (stop func()) {
	ctx, cancel := context.WithCancel(w.Context())
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := highlander.Supervise(highlander.OneForOne, services...).Serve(ctx); err != nil {
			w.Errorf("the program has ended with %v", err)
		}
	})
	synctest.Wait()
	stop = func() {
		cancel()
		serving.Wait()
	}
	w.Cleanup(stop)
	return stop
}

// replica starts a program with the service, which is listed last.
func (w *world) replica(node string, services ...highlander.Service) (stop func()) {
	return w.start(append(services, notify.New(w.Node(node), w.send))...)
}

// work fails until the world is mended.
func (w *world) work(context.Context) error {
	if w.isMended.Load() {
		return nil
	}
	return errors.New("no answer from postgres://app:hunter2@db/shop \u202e")
}

func (w *world) job(node, id string) highlander.Service {
	return cron.Wrap(w.Node(node), cron.Job{ID: id, Schedule: "* * * * *", Run: w.work})
}

func (w *world) worker(c highlander.Cluster, id string) highlander.Service {
	return highlander.Wrap(c, highlander.ChildSpec{ID: id, Service: highlander.ServiceFunc(func(ctx context.Context) error {
		if err := w.work(ctx); err != nil {
			time.Sleep(time.Second)
			return err
		}
		return idle(ctx)
	})})
}

func idle(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

// after returns the messages that are sent until d has passed.
func (w *world) after(d time.Duration) (messages []notify.Message) {
	synctest.Sleep(d)
	for len(w.sent) > 0 {
		messages = append(messages, <-w.sent)
	}
	return messages
}

// expectAfter compares those messages as "id: problem", with " is over" for a recovery.
func (w *world) expectAfter(d time.Duration, want ...string) []notify.Message {
	w.Helper()
	messages := w.after(d)
	var got []string
	for _, m := range messages {
		got = append(got, m.ID+": "+m.Problem+map[bool]string{true: " is over"}[m.Recovered])
	}
	if !slices.Equal(got, want) {
		w.Fatalf("the messages are %q, want %q:\n%+v", got, want, messages)
	}
	return messages
}

func TestDeployThatChangesTheJobsRepeatsNoMessage(t *testing.T) {
	inWorld(t, func(w *world) {
		stopA, stopB := w.replica("a", w.job("a", "report")), w.replica("b", w.job("b", "report"))
		m := w.expectAfter(5*time.Minute, "report: last run failed")[0]
		if all := m.Text + m.Failure.Error; !strings.Contains(m.Text, "no answer from") || strings.Contains(all, "hunter2") || strings.Contains(all, "\u202e") {
			w.Errorf("the message is %+v", m)
		}

		for _, node := range []string{"c", "d"} {
			w.replica(node, w.job(node, "report"), cron.Wrap(w.Node(node), cron.Job{ID: "added", Schedule: "@daily", Run: w.work}))
		}
		stopA()
		stopB()
		w.expectAfter(5 * time.Minute)
		w.isMended.Store(true)
		w.expectAfter(5*time.Minute, "report: last run failed is over")
	})
}

func TestSenderReportsTheJobsOfAReplicaWithAnotherRole(t *testing.T) {
	inWorld(t, func(w *world) {
		w.replica("web")
		w.replica("jobs", w.job("jobs", "report"))
		w.expectAfter(5*time.Minute, "report: last run failed")
	})
}

func TestJobThatNoReplicaCanRunIsReported(t *testing.T) {
	inWorld(t, func(w *world) {
		w.isMended.Store(true)
		stopOld := w.replica("old", w.job("old", "report"), w.job("old", "deleted"))
		w.expectAfter(2 * time.Minute)
		never := highlander.WithEligibility(highlander.Eligibility{Check: func(context.Context) error { return errors.New("no disk") }})
		w.replica("new", cron.Wrap(w.Node("new"), cron.Job{ID: "report", Schedule: "* * * * *", Run: w.work}, never))
		stopOld()
		suite.Must(w, w.Node("old").Close())
		if m := w.expectAfter(5*time.Minute, "report: no holder")[0]; strings.Contains(m.Text, "deleted") {
			w.Errorf("the message names a job that the deploy has deleted: %s", m.Text)
		}
	})
}

func TestJobThatIsAddedLateAfterARestartHasNotRecovered(t *testing.T) {
	inWorld(t, func(w *world) {
		stop := w.replica("a", w.job("a", "report"))
		w.expectAfter(2*time.Minute, "report: last run failed")
		stop()
		suite.Must(w, w.Node("a").Close())
		w.replica("b")
		w.expectAfter(time.Minute)
	})
}

func TestCommandAndProgramEachReportTheirOwnIDs(t *testing.T) {
	inWorld(t, func(w *world) {
		command, ofCommand := w.Node("command"), make(chan string, 10)
		hooks.NodeOf(command).SimulatedProgram = "highlander/cmd/highlander"
		watcher := alarm.NewWatcher(command, alarm.Program{IDs: []string{"backup"}}, alarm.Receivers{Notify: func(m alarm.Message) error {
			ofCommand <- m.ID
			return nil
		}})
		w.start(w.job("command", "backup"), highlander.ServiceFunc(func(ctx context.Context) error {
			watcher.Run(ctx)
			return nil
		}))
		w.replica("a", w.job("a", "report"))

		if m := w.expectAfter(5*time.Minute, "report: last run failed")[0]; strings.Contains(m.Text, "backup") {
			w.Errorf("the program reports the command's job: %s", m.Text)
		}
		if len(ofCommand) != 1 || <-ofCommand != "backup" {
			w.Error("the command has not reported its job once")
		}
	})
}

func TestWorkersThatCrashTogetherShareAMessage(t *testing.T) {
	inWorld(t, func(w *world) {
		c := memory.New()
		w.Cleanup(func() { _ = c.Close() })
		w.start(notify.New(c, w.send), w.worker(c, "a"))
		w.start(w.worker(c, "b"))
		w.expectAfter(5 * time.Second)
		w.start(w.worker(c, "c"))
		messages := w.after(20 * time.Minute)
		if len(messages) != 1 || strings.Count(messages[0].Text, "crash loop") != 3 {
			w.Fatalf("the messages are %+v", messages)
		}
		w.isMended.Store(true)
		w.expectAfter(20*time.Minute, messages[0].ID+": crash loop is over")
	})
}

func TestSingleReplicaGetsOneWarning(t *testing.T) {
	inWorld(t, func(w *world) {
		w.isMended.Store(true)
		w.replica("a", w.job("a", "export"), w.job("a", "report"))
		if m := w.expectAfter(time.Hour, "export: no standby")[0]; !m.Warning {
			w.Errorf("the message is %+v", m)
		}
	})
}

func TestFinalFailureIsSentAtOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		w.replica("a")
		w.start(highlander.ServiceFunc(func(ctx context.Context) error {
			spec := highlander.ChildSpec{ID: "migrate", Service: highlander.ServiceFunc(w.work), Restart: highlander.Temporary}
			_ = highlander.Wrap(w.Node("a"), spec).Serve(ctx)
			return idle(ctx)
		}))
		w.expectAfter(time.Second, "migrate: failed")
	})
}

func TestRunThatTheShutdownInterruptsIsReported(t *testing.T) {
	inWorld(t, func(w *world) {
		stop := w.replica("a", cron.Wrap(w.Node("a"), cron.Job{ID: "report", Schedule: "* * * * *", Run: idle}))
		w.expectAfter(70 * time.Second)
		stop()
		w.expectAfter(0, "report: last run failed")
	})
}

func TestRemedyNamesTheFieldsOfAJob(t *testing.T) {
	inWorld(t, func(w *world) {
		for _, node := range []string{"a", "b"} {
			w.replica(node, cron.Wrap(w.Node(node), cron.Job{ID: "slow", Schedule: "* * * * *", Drain: 2 * time.Minute, Run: func(context.Context) error {
				time.Sleep(70 * time.Second)
				return nil
			}}))
		}
		if m := w.expectAfter(20*time.Minute, "slow: keeps skipping ticks")[0]; !strings.Contains(m.Text, "use Job.Overlap, a Job.Timeout or") {
			w.Errorf("the text is %s", m.Text)
		}
	})
}

func TestQueuedJobsThatAllFailCauseFewMessages(t *testing.T) {
	inWorld(t, func(w *world) {
		jobs := make([]engine.Job, 60)
		for i := range jobs {
			jobs[i].Job = cron.Job{ID: fmt.Sprint(i), Schedule: "1 0 * * *", Run: func(ctx context.Context) error {
				time.Sleep(4 * time.Second)
				return w.work(ctx)
			}}
		}
		set := engine.New(w.Node("a"), engine.Config{Name: "invoice", MaxRuns: 1, Logger: suite.Logger()})
		set.Update(jobs)
		w.replica("a", set)
		if messages := w.after(9 * time.Minute); len(messages) < 2 || len(messages) > 6 {
			w.Errorf("%d messages were sent: %+v", len(messages), messages)
		}
	})
}

func TestBadCallIsRepeatedAndShownInTheStatus(t *testing.T) {
	for name, bad := range map[string]func(*world) error{
		"error": func(*world) error {
			return &url.Error{Op: "Post", URL: "https://chat.example.com/hooks/SECRET", Err: errors.New("refused")}
		},
		"nil pointer": func(*world) error { return (*url.Error)(nil) },
		"panic":       func(*world) error { panic("boom") },
		"hang":        func(w *world) error { return idle(w.Context()) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				var works atomic.Bool
				var log bytes.Buffer
				service := notify.New(w.Node("a"), func(ctx context.Context, m notify.Message) error {
					if works.Load() {
						return w.send(ctx, m)
					}
					return bad(w)
				})
				service.Logger = slog.New(slog.NewTextHandler(&log, nil))
				stop := w.start(service, w.job("a", "report"))

				w.expectAfter(4 * time.Minute)
				report, err := w.Node("a").Inspect(w.Context())
				if err != nil || !hooks.ParseHint(report.Members[0].Hint).NotifyFails || len(report.IDs) != 1 {
					w.Errorf("the report is %+v, with the error %v", report, err)
				}
				works.Store(true)
				w.expectAfter(5*time.Minute, "report: last run failed")

				stop()
				if text := log.String(); !strings.Contains(text, "cannot send a message") || strings.Contains(text, "SECRET") {
					w.Errorf("the log is:\n%s", text)
				}
			})
		})
	}
}

func TestFunctionThatHangsDelaysTheExitBy20Seconds(t *testing.T) {
	inWorld(t, func(w *world) {
		hang := func(context.Context, notify.Message) error { return idle(w.Context()) }
		stop := w.start(notify.New(w.Node("a"), hang), w.job("a", "report"))
		synctest.Sleep(65 * time.Second)
		began := time.Now()
		if stop(); time.Since(began) != 20*time.Second {
			w.Errorf("the exit took %v", time.Since(began))
		}
	})
}

func TestHealthyProgramSavesNoRecord(t *testing.T) {
	inWorld(t, func(w *world) {
		w.isMended.Store(true)
		stop := w.replica("a", w.worker(w.Node("a"), "mailer"))
		w.expectAfter(time.Minute)
		stop()
		for _, id := range []string{hooks.HiddenID("notify", hooks.MainModule()), hooks.HiddenID("warnings", "")} {
			lease, err := w.Node("a").Acquire(w.Context(), id, highlander.AcquireOptions{})
			suite.Must(w, err)
			if record, err := lease.Load(w.Context()); err != nil || record != nil || lease.Token() < 2 {
				w.Errorf("lease %d of %s has the record %q, with the error %v", lease.Token(), id, record, err)
			}
		}
	})
}

func TestProbesIgnoreTheService(t *testing.T) {
	inWorld(t, func(w *world) {
		w.isMended.Store(true)
		w.start(w.worker(w.Node("b"), "mailer"))
		app := highlander.Supervise(highlander.OneForOne, notify.New(w.Node("a"), w.send), w.worker(w.Node("a"), "mailer"))
		w.start(app)
		if hooks.RunsOwnServices(app) {
			w.Error("/readyz would keep passing in an outage")
		}
		for path, want := range map[string]int{"/healthz": http.StatusOK, "/readyz": http.StatusOK, "/holder": http.StatusServiceUnavailable} {
			page := httptest.NewRecorder()
			if ui.HealthOfSupervisor(app).ServeHTTP(page, httptest.NewRequest("GET", path, nil)); page.Code != want {
				w.Errorf("%s answers %d: %s", path, page.Code, page.Body)
			}
		}
	})
}

func TestServeReturnsWhyItCannotSend(t *testing.T) {
	inWorld(t, func(w *world) {
		w.replica("a")
		closed := w.Node("closed")
		suite.Must(w, closed.Close())
		for want, service := range map[string]*notify.Service{
			"is nil":                     notify.New(w.Node("b"), nil),
			"already serves":             notify.New(w.Node("a"), w.send),
			highlander.ErrClosed.Error(): notify.New(closed, w.send),
		} {
			if err := service.Serve(w.Context()); err == nil || !strings.Contains(err.Error(), want) {
				w.Errorf("the error is %v, want %q", err, want)
			}
		}
	})
}
