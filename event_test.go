package highlander_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/hooks"
)

// levels is a log handler that puts level and text on a timeline.
type levels struct {
	tl  *timeline
	min slog.Level
}

func (h *levels) warnings() *slog.Logger { return slog.New(&levels{tl: h.tl, min: slog.LevelWarn}) }

func (h *levels) Enabled(_ context.Context, level slog.Level) bool { return level >= h.min }
func (h *levels) WithAttrs([]slog.Attr) slog.Handler               { return h }
func (h *levels) WithGroup(string) slog.Handler                    { return h }

func (h *levels) Handle(_ context.Context, r slog.Record) error {
	h.tl.add("log %v %s", r.Level, r.Message)
	return nil
}

// textLogger logs without times.
func textLogger(w *bytes.Buffer, level slog.Level) highlander.Option {
	return highlander.WithLogger(slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{
		Level: level,
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey || a.Key == "stack" && a.Value.String() != "" {
				return slog.Attr{}
			}
			return a
		},
	})))
}

// The id in use is logged at debug level at start, as the original does.
func TestIDIsInTheDebugLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		r := serve(t, newTimeline(), highlander.ChildSpec{ID: "report", Service: untilTold(nil, 0)}, textLogger(&log, slog.LevelDebug))
		r.end()
		mustMatch(t, r.returned(t), highlander.ErrShutdown)
		want := `level=DEBUG msg="singleton starts; its id is the uniqueness key" id=report node=here`
		if got, _, _ := strings.Cut(log.String(), "\n"); got != want {
			t.Errorf("log begins with\n%s\nwant\n%s", got, want)
		}
	})
}

func TestInfoLogTellsTheStory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		failures := make(chan any)
		child := func(ctx context.Context) error {
			select {
			case failure := <-failures:
				panic(failure)
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		r := serve(t, newTimeline(), highlander.ChildSpec{Service: highlander.ServiceFunc(child), MaxRestarts: 1}, textLogger(&log, slog.LevelInfo))
		r.cluster.grant(t).lose(highlander.ErrConflict, 0)
		r.cluster.grant(t)
		failures <- errors.New("boom")
		failures <- errors.New("bang")
		mustMatch(t, r.returned(t), highlander.ErrTooManyRestarts)
		want := `
level=INFO msg="waiting for the lease" id=worker node=here
level=INFO msg="lease acquired" id=worker node=here token=1
level=INFO msg="child started" id=worker node=here token=1
level=WARN msg="lease lost" id=worker node=here token=1 cause="highlander: another node holds the id"
level=INFO msg="telling the child to stop" id=worker node=here token=1 cause="highlander: another node holds the id"
level=INFO msg="child stopped" id=worker node=here token=1 error="context canceled"
level=INFO msg="waiting for the lease" id=worker node=here
level=INFO msg="lease acquired" id=worker node=here token=2
level=INFO msg="child started" id=worker node=here token=2
level=WARN msg="child failed" id=worker node=here token=2 error="panic: boom"
level=INFO msg="child started" id=worker node=here token=2
level=WARN msg="child failed" id=worker node=here token=2 error="panic: bang"
level=ERROR msg="child failed too often, giving up the lease" id=worker node=here token=2 error="highlander: too many restarts of child \"worker\": more than 1 within 5s; the last failure: panic: bang"
level=INFO msg="lease released" id=worker node=here token=2
`
		if got := "\n" + log.String(); got != want {
			t.Errorf("the log is%s\nwant%s", got, want)
		}
	})
}

func TestLogSaysWhetherAChildThatIsDoneRunsElsewhere(t *testing.T) {
	for want, opts := range map[string][]highlander.Option{
		"no other node runs it while this node keeps the lease": nil,
		"the next node that gets the lease runs it again":       {highlander.WithReleaseWhenDone()},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log bytes.Buffer
			spec := highlander.ChildSpec{Service: highlander.ServiceFunc(func(context.Context) error { return nil }), Restart: highlander.Transient}
			r := serve(t, newTimeline(), spec, append(opts, textLogger(&log, slog.LevelInfo))...)
			r.cluster.grant(t)
			synctest.Wait()
			r.end()
			if err := r.returned(t); err != nil { // nil if the lease was released before the shutdown
				mustMatch(t, err, highlander.ErrShutdown)
			}
			if !strings.Contains(log.String(), want) {
				t.Errorf("the log does not say %q:\n%s", want, log.String())
			}
		})
	}
}

// idleJob is a scheduled job whose next tick never comes.
type idleJob struct{}

func (idleJob) DrainTime() time.Duration       { return 0 }
func (idleJob) OldestCall() (hooks.Call, bool) { return hooks.Call{}, false }

func (idleJob) Serve(ctx context.Context, _ hooks.Control) error {
	<-ctx.Done()
	return nil
}

type elector struct{ highlander.Service }

func (elector) AnswersWhoLeads() {}

func TestLogNamesNoChildWhereNoWorkStarts(t *testing.T) {
	for want, service := range map[string]highlander.Service{
		"scheduler started": hooks.JobService{Job: idleJob{}},
		"preparing to lead": elector{untilTold(newTimeline(), 0)},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log bytes.Buffer
			r := serve(t, newTimeline(), highlander.ChildSpec{Service: service}, textLogger(&log, slog.LevelInfo))
			r.cluster.grant(t)
			synctest.Wait()
			r.end()
			mustMatch(t, r.returned(t), highlander.ErrShutdown)
			if got := log.String(); !strings.Contains(got, want) || strings.Contains(got, "child") {
				t.Errorf("the log must say %q, and name no child:\n%s", want, got)
			}
		})
	}
}

func TestStackOfAPanicIsLoggedOnce(t *testing.T) {
	for _, restart := range []highlander.Restart{highlander.Permanent, highlander.Temporary} {
		synctest.Test(t, func(t *testing.T) {
			var log bytes.Buffer
			r := serve(t, newTimeline(), highlander.ChildSpec{Service: highlander.ServiceFunc(panics), Restart: restart, MaxRestarts: -1},
				highlander.WithLogger(slog.New(slog.NewTextHandler(&log, nil))), highlander.WithReleaseWhenDone())
			r.cluster.grant(t)
			if err := r.returned(t); err == nil {
				t.Errorf("%v: Serve returns nil after a panic", restart)
			}
			if strings.Count(log.String(), "stack=") != 1 || !strings.Contains(log.String(), "highlander_test.panics") {
				t.Errorf("%v: the log does not show once where the child panicked:\n%s", restart, log.String())
			}
		})
	}
}

func panics(context.Context) error { panic("boom") }

// A log or an observer that hangs delays neither the stop of the child nor the
// start on another node.
func TestLogAndObserverThatHangDelayNothing(t *testing.T) {
	for name, hanging := range map[string]func(hang func()) highlander.Option{
		"log": func(hang func()) highlander.Option {
			return highlander.WithLogger(slog.New(hangingHandler{slog.DiscardHandler, hang}))
		},
		"observer": func(hang func()) highlander.Option {
			return highlander.WithObserver(func(highlander.Event) { hang() })
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tl := newTimeline()
				cluster := highlandertest.New()
				over := make(chan struct{})
				serve := func(node string, opts ...highlander.Option) (stop func()) {
					child := highlander.ServiceFunc(func(ctx context.Context) error {
						tl.add("%s runs", node)
						<-ctx.Done()
						tl.add("%s stops", node)
						return nil
					})
					ctx, cancel := context.WithCancel(t.Context())
					go func() {
						_ = highlander.Wrap(cluster.Node(node), highlander.ChildSpec{ID: "x", Service: child}, opts...).Serve(ctx)
						tl.add("Serve of %s returns", node)
					}()
					synctest.Wait()
					return cancel
				}
				stopA := serve("a", hanging(func() { <-over }))
				stopB := serve("b")
				time.Sleep(time.Minute)
				stopA()
				time.Sleep(time.Minute)
				stopB()
				tl.mustBe(t, `
					0s a runs
					1m0s a stops
					1m0s b runs
					1m1s Serve of a returns
					2m0s b stops
					2m0s Serve of b returns`)
				close(over)
			})
		})
	}
}

// When Serve has returned, the observer has seen all events.
func TestServeReturnsWhenTheObserverHasSeenEverything(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		r := newAsyncRig(tl, highlander.ChildSpec{Service: untilTold(tl, 0)}, highlander.WithObserver(func(e highlander.Event) {
			time.Sleep(100 * time.Millisecond)
			tl.event(e)
		}))
		r.start(t)
		r.cluster.grant(t)
		time.Sleep(time.Second)
		r.end()
		<-r.result
		if !strings.HasSuffix(tl.text(), "released #1") {
			t.Errorf("the observer has seen no more than:\n%s", tl.text())
		}
	})
}

func TestEventsThatTheObserverMissesAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs := &levels{tl: newTimeline()}
		over := make(chan struct{})
		seen := 0
		r := newAsyncRig(newTimeline(), highlander.ChildSpec{Service: untilTold(newTimeline(), 0)}, highlander.WithLogger(logs.warnings()),
			highlander.WithObserver(func(highlander.Event) {
				<-over
				seen++
			}))
		r.start(t)
		for range 1000 {
			r.cluster.grant(t).lose(highlander.ErrConflict, 0)
		}
		close(over)
		synctest.Wait()
		if text := logs.tl.text(); seen > 2000 || strings.Count(text, "the observer was too slow, and events were dropped") != 1 {
			t.Errorf("the observer has seen %d events, and the log says\n%.1000s", seen, text)
		}
	})
}

// hangingHandler hangs at every line.
type hangingHandler struct {
	slog.Handler
	hang func()
}

func (hangingHandler) Enabled(context.Context, slog.Level) bool { return true }
func (h hangingHandler) WithAttrs([]slog.Attr) slog.Handler     { return h }

func (h hangingHandler) Handle(context.Context, slog.Record) error {
	h.hang()
	return nil
}
