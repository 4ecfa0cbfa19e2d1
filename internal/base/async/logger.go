package async

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"time"
)

// Logger returns a logger that writes what log does, without passwords, and never blocks. Its lines
// wait in a Queue; those that find no room are counted, and the number is logged.
// A logger that Logger has returned, or that was made from one, is returned as it
// is. Values are formatted later: do not change what a pointer, a slice or a map
// that is logged refers to.
func Logger(log *slog.Logger) *slog.Logger {
	if _, ok := log.Handler().(*handler); ok {
		return log
	}
	queue := NewQueue(func(n int) { log.Warn("the log was too slow, and lines were dropped", "lines", n) })
	queue.limit = logLimit
	return slog.New(&handler{Handler: log.Handler(), queue: queue})
}

// AtOnce is like Logger, but the logger writes at once, so it may block and drops no line.
// Logger leaves it as it is.
func AtOnce(log *slog.Logger) *slog.Logger { return slog.New(&handler{Handler: log.Handler()}) }

// Log writes a line at a level that is enabled. If Logger has returned log, the record is built in
// the goroutine of the queue, which keeps the caller's stack small.
func Log(log *slog.Logger, level slog.Level, message string, attrs []slog.Attr) {
	h, ok := log.Handler().(*handler)
	if !ok || h.queue == nil {
		log.LogAttrs(context.Background(), level, message, attrs...)
		return
	}

	now := time.Now()
	var caller [1]uintptr
	runtime.Callers(2, caller[:])
	h.queue.Call(func() {
		defer reportPanic()
		record := slog.NewRecord(now, level, message, caller[0])
		record.AddAttrs(attrs...)
		_ = h.write(context.Background(), record)
	})
}

// Flush waits until all lines of a logger that Logger has returned are written,
// but at most for timeout.
func Flush(log *slog.Logger, timeout time.Duration) {
	if h, ok := log.Handler().(*handler); ok && h.queue != nil {
		h.queue.Flush(timeout)
	}
}

// handler leaves the writing to a queue, which all handlers made from it share.
type handler struct {
	slog.Handler
	queue *Queue // nil: it writes at once
}

func (h *handler) Handle(ctx context.Context, r slog.Record) error {
	if h.queue == nil {
		return h.write(ctx, r)
	}
	r = r.Clone()
	h.queue.Call(func() {
		defer reportPanic()
		_ = h.write(ctx, r)
	})
	return nil
}

// write is where all lines of Highlander leave it, so passwords are hidden here.
func (h *handler) write(ctx context.Context, r slog.Record) error {
	return h.Handler.Handle(ctx, withoutPasswords(r))
}

func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &handler{Handler: h.Handler.WithAttrs(attrs), queue: h.queue}
}

func (h *handler) WithGroup(name string) slog.Handler {
	return &handler{Handler: h.Handler.WithGroup(name), queue: h.queue}
}

// reportPanic says on standard error that a handler has panicked: the log is no
// place for that.
func reportPanic() {
	if value := recover(); value != nil {
		fmt.Fprintf(os.Stderr, "highlander: the log handler panicked: %v\n%s", value, debug.Stack())
	}
}
