package main

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"highlander"
	"highlander/cmd/highlander/internal/endpoint"
	"highlander/cmd/highlander/internal/guard"
	"highlander/cmd/highlander/internal/httpserver"
	"highlander/cmd/highlander/internal/leader"
	"highlander/cmd/highlander/internal/node"
	"highlander/metrics"
	"highlander/ui"
)

// electBackoff is the longest pause of a sidecar whose program keeps failing its health checks.
const electBackoff = 30 * time.Second

func newElectCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "elect --id ID --http ADDRESS [flags]",
		Short: "Tell a program that runs on every node whether it leads",
		Long: `Elect runs beside a program, and answers GET /leader with JSON:

  {"id":"web","leader":true,"node":"a#1","holder":"a#1","token":"7","valid_ms":1000}

A yes holds for valid_ms, counted from when the request was sent, and for ` + leader.MaxYes.String() + ` at
most. Ask again before the time is up, and take an error for a no. No other node says
yes in that time, even if this one is killed or frozen. The exceptions, which need the
token, are a netsplit in an embedded cluster, a server that loses writes (a fail-over,
a Redis that restarts empty), and a paused VM.

With --health-url or --health-cmd, a node waits for the id only while its program is
healthy, so the check must pass on a standby, too. There it runs every ` + standbyCheckInterval.String() + `, followed
by --only-if; --only-if-interval sets another interval for both.

At SIGINT, SIGTERM or SIGHUP it answers no, releases the id when its last yes has run
out, and exits with 0. A second signal does not shorten that.

With --service, a Kubernetes Service reaches only the leader's pod. The holder checks
its EndpointSlice every ` + endpoint.RepairInterval.String() + `, and /readyz fails while the Service cannot work.`,
		Example: `  highlander elect --id web --http 4040
  highlander elect --id web --http :4040 --cluster kubernetes:// --service web-leader
  highlander elect --id web --http 4040 --health-url http://localhost:8080/ --health-interval 2s`,
	}
	flags := addElectFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if runtime.GOOS == "windows" {
			return errors.New("elect does not work on Windows yet; a Go program can use the library there")
		}
		if err := flags.parse(cmd, args); err != nil {
			return err
		}
		return flags.withNode(cmd, func(cfg node.Config) error { return newSidecar(flags, cfg.Cluster, cfg.Log).run(cmd.Context(), cfg) })
	}
	return cmd
}

// sidecar is one execution of "highlander elect".
type sidecar struct {
	flags   *electFlags
	log     *slog.Logger
	elector *leader.Elector

	node      *node.Node                           // set by run
	singleton atomic.Pointer[highlander.Singleton] // nil until the cluster is joined
}

func newSidecar(flags *electFlags, cluster node.Cluster, log *slog.Logger) *sidecar {
	s := &sidecar{flags: flags, log: log}
	s.elector = &leader.Elector{
		Deadline:    func(lease highlander.LeaseInfo) time.Time { return node.Deadline(lease.Expires(), cluster.Patience()) },
		AfterFreeze: node.WaitAfterFreeze,
		Lead:        func(ctx context.Context) { s.node.WhilePublished(ctx, func(ctx context.Context) { <-ctx.Done() }) },
		Log:         log.With("id", flags.id),
	}
	return s
}

// run starts the node, and serves until a signal.
func (s *sidecar) run(ctx context.Context, cfg node.Config) (err error) {
	serving, stop := context.WithCancelCause(ctx)
	defer stop(nil)

	cfg.Leader = s.elector.Handler(s.status)
	if s.node, err = node.Start(ctx, cfg, s.signalPolicy(stop)); err != nil {
		return err
	}
	defer s.node.Close()

	if err := s.serve(serving); serving.Err() == nil {
		return err
	}
	return nil
}

// signalPolicy calls stop at the first signal. A second one has no effect, since the last yes has to
// run out before the id is released.
func (s *sidecar) signalPolicy(stop context.CancelCauseFunc) node.SignalPolicy {
	return node.SignalPolicy{
		Stop: func(sig os.Signal) {
			cause := signalError{sig}
			stop(cause)
			s.log.Info("stopping at a signal", "id", s.flags.id, "cause", cause)
		},
		StopTime: func() time.Duration { return leader.StopTime },
	}
}

// signalError is the cause of a context that was canceled at a signal.
type signalError struct{ signal os.Signal }

func (e signalError) Error() string        { return e.signal.String() + " signal received" }
func (e signalError) Is(target error) bool { return target == context.Canceled }

// serve joins the cluster and leads whenever this node holds the id, until ctx ends.
func (s *sidecar) serve(ctx context.Context) error {
	opts := []highlander.Option{highlander.WithBackoff(electBackoff), highlander.WithLogger(s.log)}
	if s.flags.events != "" {
		file, err := node.OpenEventFile(s.flags.events, s.log)
		if err != nil {
			return err
		}
		opts = append(opts, highlander.WithObserver(file.Write))
	}

	cluster, guarded, err := s.node.Join(ctx)
	if err != nil {
		return err
	}

	// This guard runs no command. It reports the death of this process to the cluster.
	guarded.Logger = s.log
	witness, err := guard.Start(guarded)
	if err != nil {
		return err
	}
	defer witness.Close()
	checks, err := node.StartChecks(s.flags.checks.CheckConfig, "", highlander.LeaseInfo{ID: s.flags.id, Node: cluster.Node()})
	if err != nil {
		return err
	}
	defer checks.Close()
	checks.RequireHealth()

	spec := highlander.ChildSpec{ID: s.flags.id, Service: s.elector, Shutdown: leader.StopTime}
	singleton := highlander.Wrap(cluster, spec, slices.Concat(opts, s.flags.placement.options, checks.Options())...)
	s.singleton.Store(singleton)
	s.node.WatchStatus(singleton)
	s.node.SetPages(s.probes(singleton), metrics.Of(singleton))
	return singleton.Serve(ctx)
}

func (s *sidecar) status() highlander.Status {
	if singleton := s.singleton.Load(); singleton != nil {
		return singleton.Status()
	}
	return highlander.Status{ID: s.flags.id}
}

// probes returns the probes of run, in which /holder passes only while the answer is yes.
func (s *sidecar) probes(singleton *highlander.Singleton) http.Handler {
	return httpserver.Require(ui.Health(singleton), "/holder", func() error {
		if !s.elector.Leads() {
			return errors.New("this replica does not lead")
		}
		return nil
	})
}
