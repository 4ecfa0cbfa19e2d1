package main

import (
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/pflag"

	"highlander/cmd/highlander/internal/cli"
	"highlander/internal/async"
)

// logFlags say what a node logs, and how.
type logFlags struct {
	format string
	level  slog.Level
}

func (f *logFlags) add(set *pflag.FlagSet) {
	set.StringVar(&f.format, "log-format", "text", "format of the log on standard error: text or json")
	set.TextVar(&f.level, "log-level", slog.LevelInfo, "lowest `LEVEL` that is logged: debug, info, warn or error")
}

func (f *logFlags) check() error {
	if f.format != "text" && f.format != "json" {
		return cli.UsageErrorf("--log-format %q: text and json are allowed", f.format)
	}
	return nil
}

// newLogger returns a logger that never blocks, and keeps highlander alive when the reader
// of the log has gone. Flush it at the end.
func (f *logFlags) newLogger(w io.Writer) *slog.Logger {
	// Caught and dropped, not ignored: the command would inherit that.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)

	return async.Logger(slog.New(f.newHandler(w, f.level)))
}

func (f *logFlags) newHandler(w io.Writer, level slog.Level) slog.Handler {
	opts := &slog.HandlerOptions{Level: level}
	if f.format == "json" {
		return slog.NewJSONHandler(w, opts)
	}
	return slog.NewTextHandler(w, opts)
}
