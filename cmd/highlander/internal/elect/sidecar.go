package elect

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/guard"
	"highlander/cmd/highlander/internal/node"
	"highlander/internal/base/retry"
	"highlander/internal/ops/alarm"
	"highlander/internal/ops/problems"
	"highlander/metrics"
	"highlander/ui"
)

// Config says what [Run] competes for.
type Config struct {
	ID        string
	Checks    node.CheckConfig
	Placement []highlander.Option
	Events    string // the path of a file, or empty
}

// Run starts a node that answers GET /leader, and serves until a signal.
func Run(ctx context.Context, nodeCfg node.Config, cfg Config) error {
	return newSidecar(cfg, nodeCfg.Cluster, nodeCfg.Log).run(ctx, nodeCfg)
}

// sidecar is one execution of "highlander elect".
type sidecar struct {
	cfg     Config
	log     *slog.Logger
	elector *Elector

	node      *node.Node                           // set by run
	singleton atomic.Pointer[highlander.Singleton] // nil until the cluster is joined
}

func newSidecar(cfg Config, cluster node.Cluster, log *slog.Logger) *sidecar {
	s := &sidecar{cfg: cfg, log: log}
	s.elector = &Elector{
		Deadline: func(lease highlander.LeaseInfo) time.Time { return node.Deadline(lease.Expires(), cluster.Patience()) },
		Lead:     s.lead,
		Log:      log.With("id", cfg.ID),
	}
	return s
}

// lead publishes the pod's address until ctx ends. The program has just passed its health check, as
// part of the eligibility check.
func (s *sidecar) lead(ctx context.Context) {
	s.node.WhilePublished(ctx, nil, func(ctx context.Context) { <-ctx.Done() })
}

// run starts the node, and serves until a signal.
func (s *sidecar) run(ctx context.Context, nodeCfg node.Config) (err error) {
	serving, stop := context.WithCancelCause(ctx)
	defer stop(nil)

	nodeCfg.Leader = s.elector.Handler(s.status)
	if s.node, err = node.Start(ctx, nodeCfg, s.signalPolicy(stop)); err != nil {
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
			s.log.Info("stopping at a signal", "id", s.cfg.ID, "cause", cause)
		},
		StopTime: func() time.Duration { return StopTime },
	}
}

// signalError is the cause of a context that was canceled at a signal.
type signalError struct{ signal os.Signal }

func (e signalError) Error() string        { return e.signal.String() + " signal received" }
func (e signalError) Is(target error) bool { return target == context.Canceled }

// serve joins the cluster and leads whenever this node holds the id, until ctx ends.
func (s *sidecar) serve(ctx context.Context) error {
	opts := []highlander.Option{highlander.WithBackoff(retry.MaxChildBackoff), highlander.WithLogger(s.log)}
	if s.cfg.Events != "" {
		file, err := node.OpenEventFile(s.cfg.Events, s.log)
		if err != nil {
			return err
		}
		opts = append(opts, highlander.WithObserver(file.Write))
	}

	watched := alarm.Program{IDs: []string{s.cfg.ID}}
	defer s.node.ReportSlowJoin(context.WithoutCancel(ctx), watched)()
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
	checks, err := node.StartChecks(s.cfg.Checks, highlander.LeaseInfo{ID: s.cfg.ID, Node: cluster.Node()})
	if err != nil {
		return err
	}
	defer checks.Close()
	checks.RequireHealth()
	problems.Election.Publish(cluster, s.cfg.ID)

	alarms := s.node.NewAlarm(context.WithoutCancel(ctx))
	defer alarms.Close()
	alarms.Watch(watched)
	ctx = alarms.Context(ctx)

	spec := highlander.ChildSpec{ID: s.cfg.ID, Service: s.elector, Shutdown: StopTime}
	singleton := highlander.Wrap(cluster, spec, slices.Concat(opts, s.cfg.Placement, checks.Options())...)
	s.singleton.Store(singleton)
	s.node.WatchStatus(singleton)
	s.node.SetPages(s.probes(singleton), metrics.Of(singleton))
	return singleton.Serve(ctx)
}

func (s *sidecar) status() highlander.Status {
	if singleton := s.singleton.Load(); singleton != nil {
		return singleton.Status()
	}
	return highlander.Status{ID: s.cfg.ID}
}

// probes returns the probes of run, in which /holder passes only while the answer is yes.
func (s *sidecar) probes(singleton *highlander.Singleton) http.Handler {
	return node.RequireInProbe(ui.Health(singleton), "/holder", func() error {
		if !s.elector.Leads() {
			return errors.New("this node does not lead")
		}
		return nil
	})
}
