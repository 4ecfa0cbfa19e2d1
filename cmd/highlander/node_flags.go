package main

import (
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/endpoint"
	"highlander/cmd/highlander/internal/node"
	"highlander/internal/async"
)

// nodeFlags are the flags of every subcommand that joins the cluster.
type nodeFlags struct {
	id        string
	http      string
	service   string // cron does not have the flag
	placement placementFlags
	log       logFlags
}

func (f *nodeFlags) addService(set *pflag.FlagSet) {
	set.StringVar(&f.service, "service", "", "make the Kubernetes Service `NAME`, which has no selector, reach only the holder's pod; needs POD_IP in the environment")
}

// withNode opens the log, the Service and the cluster that the flags name, and calls serve, which
// starts the node.
func (f *nodeFlags) withNode(cmd *cobra.Command, serve func(node.Config) error) error {
	log := f.log.newLogger(cmd.ErrOrStderr())
	defer async.Flush(log, async.FlushTime)
	cfg := node.Config{Log: log, HTTP: f.http}

	if cmd.Flags().Changed("service") {
		publisher, err := endpoint.New(f.service, log.With("id", f.id))
		if err != nil {
			return cli.UsageErrorf("--service %q: %w", f.service, err)
		}
		cfg.Service = publisher
	}

	cluster, err := clusterOf(cmd, log)
	if err != nil {
		return err
	}
	cluster.SetDefaultPatience(node.DefaultPatience)
	cfg.Cluster = cluster
	return serve(cfg)
}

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
