package async_test

import (
	"bytes"
	"context"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"highlander/internal/base/async"
)

func TestFunctionsAreCalledInOrderOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := async.NewQueue(nil)
		var called []int // the race detector sees two at a time
		for i := range 100 {
			q.Call(func() { called = append(called, i) })
		}
		q.Flush(time.Second)
		if len(called) != 100 || !slices.IsSorted(called) {
			t.Errorf("called: %v", called)
		}
	})
}

func TestFullQueueDropsAndSaysHowMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		called, dropped := 0, 0
		q := async.NewQueue(func(n int) { dropped += n })
		hang := make(chan struct{})
		q.Call(func() { <-hang })
		for range 5000 {
			q.Call(func() { called++ })
		}
		close(hang)
		synctest.Wait()
		if called == 0 || dropped == 0 || called+dropped != 5000 {
			t.Errorf("%d of 5000 were called, and %d dropped", called, dropped)
		}
		before := called
		q.Call(func() { called++ })
		synctest.Wait()
		if called != before+1 {
			t.Error("the queue takes nothing after it was full")
		}
	})
}

func TestFunctionThatDoesNotReturnNormallyIsFollowedByTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, f := range map[string]func(){"panic": func() { panic("boom") }, "Goexit": runtime.Goexit} {
			q := async.NewQueue(nil)
			called := false
			q.Call(f)
			q.Call(func() { called = true })
			q.Flush(time.Second)
			if !called {
				t.Errorf("nothing is called after a %s", name)
			}
		}
	})
}

func TestFlushGivesUpOnceAndNotAgainWhileTheQueueHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := async.NewQueue(nil)
		flush := func(want time.Duration) {
			t.Helper()
			begin := time.Now()
			q.Flush(time.Second)
			if took := time.Since(begin); took != want {
				t.Errorf("Flush took %v, want %v", took, want)
			}
		}
		hang := make(chan struct{})
		flush(0)
		q.Call(func() { <-hang })
		q.Call(func() { time.Sleep(100 * time.Millisecond) })
		flush(time.Second)
		flush(0)
		hang <- struct{}{}
		synctest.Wait()
		flush(100 * time.Millisecond)
	})
}

func TestLoggerWritesWhatTheOtherOneWould(t *testing.T) {
	write := func(wrap func(*slog.Logger) *slog.Logger) string {
		var text bytes.Buffer
		log := wrap(slog.New(slog.NewTextHandler(&text, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		}})))
		log.Debug("not shown")
		log.With("id", 1).WithGroup("group").Info("shown", "a", 1, "b", 2, "c", 3, "d", 4, "e", 5, "f", 6)
		log.Error("last")
		async.Flush(log, time.Minute)
		return text.String()
	}
	want := write(func(log *slog.Logger) *slog.Logger { return log })
	if got := write(async.Logger); got != want {
		t.Errorf("the log is\n%s\nwant\n%s", got, want)
	}
}

func TestLoggerThatDoesNotBlockIsNotWrappedAgain(t *testing.T) {
	log := async.Logger(slog.New(slog.DiscardHandler)).With("id", 1)
	if async.Logger(log) != log {
		t.Error("it was")
	}
}

// hangingHandler does not return until it may.
type hangingHandler struct {
	slog.Handler
	mayReturn chan struct{}
}

func (h hangingHandler) Handle(ctx context.Context, r slog.Record) error {
	<-h.mayReturn
	return h.Handler.Handle(ctx, r)
}

func TestLogThatHangsBlocksNobodyAndSaysHowManyLinesItMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var text bytes.Buffer
		mayReturn := make(chan struct{})
		log := async.Logger(slog.New(hangingHandler{slog.NewTextHandler(&text, nil), mayReturn}))
		for i := range 6000 {
			log.Info("line", "number", i)
		}
		close(mayReturn)
		synctest.Wait()
		if want := "level=WARN msg=\"the log was too slow, and lines were dropped\" lines=1000\n"; !strings.HasSuffix(text.String(), want) {
			t.Errorf("the log does not end with %q:\n%s", want, text.String()[max(0, text.Len()-500):])
		}
	})
}

type panickingHandler struct{ slog.Handler }

func (panickingHandler) Handle(context.Context, slog.Record) error { panic("boom") }

func TestPanicOfTheHandlerDoesNotEndTheProcess(t *testing.T) {
	log := async.Logger(slog.New(panickingHandler{slog.NewTextHandler(new(bytes.Buffer), nil)}))
	log.Info("line")
	async.Flush(log, time.Minute)
}
