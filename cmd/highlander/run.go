package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime"
	"sync"

	"github.com/spf13/cobra"

	"highlander"
	"highlander/internal/async"
)

func newRunCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run --id ID [flags] -- COMMAND [ARG...]",
		Short: "Run a command on one node of the cluster",
		Long: `Run waits until this node holds the id and then runs the command. The command is
executed directly, with no shell in between, in a process group of its own, and
has highlander's standard output and error, and its standard input unless that is
a terminal. It finds HIGHLANDER_ID, HIGHLANDER_NODE and HIGHLANDER_TOKEN in its
environment.

SIGINT, SIGTERM or the end of its terminal stop the command, release the id and
exit with the command's code; a second SIGINT or SIGTERM kills the command.
SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2 and SIGWINCH are passed on.

If highlander is killed, so is the command, with all that it forked. If highlander is
stopped (Ctrl-Z) or frozen, the command is killed within ` + frozenAfter.String() + `, or, where a
server keeps the leases, ` + killMargin.String() + ` before the lease runs out, and another node
takes over.`,
		Example: `  highlander run --id hello -- sh -c 'while :; do date; sleep 1; done'
  highlander run --id mailer --cluster 'gossip://10.0.0.5:7946?join=mail.internal&key-file=/etc/highlander.key' -- /usr/bin/mailer
  highlander run --id mailer --cluster postgres://mailer@db.internal/jobs -- /usr/bin/mailer
  highlander run --id nightly -- supercronic /etc/nightly.crontab`,
	}
	flags := addRunFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if runtime.GOOS == "windows" {
			return errors.New("run does not work on Windows yet; a Go program can use the library there")
		}
		if err := flags.parse(cmd, args); err != nil {
			return err
		}
		log := flags.newLogger(cmd.ErrOrStderr())
		defer async.Flush(log, async.FlushTime)

		cluster, err := clusterOf(cmd, log)
		if err != nil {
			return err
		}
		if cluster.server != nil {
			if err := cluster.server.CheckStopWithin(flags.shutdown + killMargin); err != nil {
				return usageErrorf("--shutdown %v, and %v for the kill, does not fit the ttl= of %s: %w", flags.shutdown, killMargin, cluster.source, err)
			}
		}
		return runSingleton(cmd.Context(), flags, cluster, log)
	}
	return cmd
}

// runSingleton joins the cluster and runs the command whenever this node holds the id.
func runSingleton(ctx context.Context, flags *runFlags, named *cluster, log *slog.Logger) error {
	// A signal ends serving. The helpers go on while the command stops.
	serving, stop := context.WithCancel(ctx)
	defer stop()
	helping, endHelpers := context.WithCancel(ctx)
	var helpers sync.WaitGroup
	defer helpers.Wait()
	defer endHelpers()

	program := newProgram(flags.command, log)
	signals := catchSignals(program, stop, log.With("id", flags.id))
	defer signals.close()
	helpers.Go(func() { signals.handle(helping) })

	pages := http.NewServeMux()
	pages.HandleFunc("/", joining)
	if flags.http != "" {
		ln, err := listenHTTP(ctx, flags.http)
		if err != nil {
			return err
		}
		log.Info("serving the page of the cluster", "url", "http://"+ln.Addr().String()+"/")
		helpers.Go(func() {
			if err := serveHTTP(helping, ln, pages); err != nil {
				log.Error("the page of the cluster is not served any more", "error", err)
			}
		})
	}

	service := &commandService{program: program, restart: flags.restart, log: log}
	opts := append(flags.options(), highlander.WithLogger(log))
	if flags.events != "" {
		events, err := openEventFile(flags.events, log)
		if err != nil {
			return err
		}
		opts = append(opts, highlander.WithObserver(func(e highlander.Event) { events.write(service.explain(e)) }))
	}

	cluster, guarded, err := named.join(serving)
	switch {
	case errors.Is(err, context.Canceled): // by a signal
		return nil
	case err != nil:
		return fmt.Errorf("%s: %w", named.source, err)
	}
	defer func() { _ = cluster.Close() }()
	if err := program.startGuard(guarded); err != nil {
		return err
	}
	defer program.close()

	singleton := highlander.Wrap(cluster, flags.childSpec(service), opts...)
	helpers.Go(func() { watchStatus(helping, singleton, log) })
	if flags.http != "" {
		defer addPages(pages, cluster, singleton).Close() // they come before the one for all paths
	}
	return service.withExitCode(singleton.Serve(serving))
}
