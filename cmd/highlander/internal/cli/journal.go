package cli

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"

	"github.com/coreos/go-systemd/v22/journal"
)

// LogHandler returns the handler that newHandler makes for w. If w is systemd's journal, each line
// gets the priority of its level. The handler must write each record with one call.
func LogHandler(w io.Writer, newHandler func(io.Writer) slog.Handler) slog.Handler {
	if !isJournal(w) {
		return newHandler(w)
	}
	out := &journalWriter{w: w}
	return journalHandler{Handler: newHandler(out), out: out}
}

// LinePrefix returns what gives a line on w the priority of level. It is empty unless w is
// systemd's journal.
func LinePrefix(w io.Writer, level slog.Level) string {
	if !isJournal(w) {
		return ""
	}
	return journalPrefix(level)
}

func isJournal(w io.Writer) bool {
	connected, _ := journal.StderrIsJournalStream() // false after an error
	return connected && w == io.Writer(os.Stderr)
}

// journalPrefix returns the prefix of sd-daemon(3) for level, which the journal removes. It counts
// only at the start of a line, so a line break first ends any line that the user's command has
// left unfinished. The journal drops empty lines.
func journalPrefix(level slog.Level) string {
	priority := journal.PriDebug
	switch {
	case level >= slog.LevelError:
		priority = journal.PriErr
	case level >= slog.LevelWarn:
		priority = journal.PriWarning
	case level >= slog.LevelInfo:
		priority = journal.PriInfo
	}
	return fmt.Sprintf("\n<%d>", priority)
}

// journalHandler tells the writer of its handler the level of each record.
type journalHandler struct {
	slog.Handler
	out *journalWriter
}

func (h journalHandler) Handle(ctx context.Context, r slog.Record) error {
	h.out.mu.Lock()
	defer h.out.mu.Unlock()
	h.out.level = r.Level
	return h.Handler.Handle(ctx, r)
}

func (h journalHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return journalHandler{Handler: h.Handler.WithAttrs(attrs), out: h.out}
}

func (h journalHandler) WithGroup(name string) slog.Handler {
	return journalHandler{Handler: h.Handler.WithGroup(name), out: h.out}
}

// journalWriter writes a line together with its prefix, so that no other output comes between them.
type journalWriter struct {
	w io.Writer

	mu    sync.Mutex // held while a record is handled
	level slog.Level // of that record
}

func (j *journalWriter) Write(line []byte) (int, error) {
	if _, err := j.w.Write(append([]byte(journalPrefix(j.level)), line...)); err != nil {
		return 0, err
	}
	return len(line), nil
}
