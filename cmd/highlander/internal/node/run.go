package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/guard"
	"highlander/cmd/highlander/internal/guard/pool"
	"highlander/internal/base/safeerr"
	"highlander/internal/hooks"
	"highlander/internal/ops/alarm"
	"highlander/internal/ops/problems"
	"highlander/internal/ops/rollout"
	"highlander/metrics"
	"highlander/ui"
)

// answerTimeout is how much longer than --wait the cluster may take to answer. An embedded
// node needs 4 s to find out that it is alone.
const answerTimeout = 10 * time.Second

// RestartPolicy is a value of --restart.
type RestartPolicy string

// The values of --restart.
const (
	RestartOnFailure RestartPolicy = "on-failure"
	RestartAlways    RestartPolicy = "always"
	RestartNo        RestartPolicy = "no"
)

// RunConfig says what [Run] runs, and when. The help of "highlander serve" describes the fields.
type RunConfig struct {
	ID      string
	Work    problems.Work
	Command guard.Command

	Restart      RestartPolicy
	MaxRestarts  int
	Backoff      time.Duration
	HoldWhenDone bool

	// MinRunTime is how long a command that is always restarted has to run for an exit with 0 not
	// to be a failure.
	MinRunTime    time.Duration
	PrivateOutput bool

	Wait             time.Duration
	WaitLimited      bool // whether Wait applies
	ConflictExitCode int
	StopExitCode     int

	Checks    CheckConfig
	Placement []highlander.Option
	Revision  string
	Events    string // the path of a file, or empty
}

// childSpec returns the specification of the child that runs the command.
func (c *RunConfig) childSpec(service highlander.Service) highlander.ChildSpec {
	// Transient also serves --restart no: a command that was killed with its guard did not
	// end by itself and is run again, which Temporary would not do.
	restart := highlander.Transient
	if c.Restart == RestartAlways {
		restart = highlander.Permanent
	}
	return highlander.ChildSpec{
		ID:          c.ID,
		Service:     service,
		Restart:     restart,
		Shutdown:    c.Command.Shutdown + KillMargin,
		MaxRestarts: cmp.Or(c.MaxRestarts, -1), // zero would be the default
	}
}

// options returns the options that follow from c alone.
func (c *RunConfig) options() []highlander.Option {
	opts := append([]highlander.Option{highlander.WithBackoff(c.Backoff)}, c.Placement...)
	if c.WaitLimited {
		opts = append(opts, highlander.WithMaxWait(c.Wait))
	}
	if !c.HoldWhenDone {
		opts = append(opts, highlander.WithReleaseWhenDone())
	}
	return opts
}

// Run starts a node, and runs the command whenever the node holds the id. It returns after a signal,
// or when the command has ended for good. It may be called once in a process.
func Run(ctx context.Context, nodeCfg Config, cfg RunConfig) (err error) {
	if cfg.PrivateOutput {
		cfg.Checks.PrivateOutput = nodeCfg.Log
	}
	r := &runner{cfg: cfg, clusterURL: nodeCfg.Cluster.URL(), log: nodeCfg.Log, program: newProgram(cfg.Command, nodeCfg.Cluster.Patience(), nodeCfg.Log)}
	if !cfg.PrivateOutput {
		if r.program.output, err = pool.StartRelay(os.Stdout, os.Stderr); err != nil {
			return fmt.Errorf("pass on the output of the command: %w", err)
		}
	}
	return r.run(ctx, nodeCfg)
}

// runner is one execution of "highlander serve" or "highlander run".
type runner struct {
	cfg        RunConfig
	clusterURL string
	log        *slog.Logger
	program    *program

	// Set by run.
	node *Node
	stop context.CancelCauseFunc // stops the command and ends the run; a *cli.ExitError as the cause is its result

	health func(context.Context) error // set by serve; nil without a health check
	trial  *rollout.Trial              // set by serve; nil without --revision

	signalled atomic.Bool // a signal has stopped the run
	queued    atomic.Bool // the node has asked for the lease
}

// run starts the node, and serves until a signal or the end of the command.
func (r *runner) run(ctx context.Context, nodeCfg Config) (err error) {
	serving, stop := context.WithCancelCause(ctx)
	r.stop = stop
	defer stop(nil)

	aborting, abort := context.WithCancelCause(ctx)
	defer abort(nil)

	if r.node, err = Start(ctx, nodeCfg, r.signalPolicy(abort)); err != nil {
		r.program.output.Close(ctx)
		return err
	}

	// The wait for the output outlasts the node and its handler of signals.
	patient, giveUp := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM, r.cfg.Command.StopSignal)
	defer giveUp()
	defer func() {
		if r.signalled.Load() { // also by the end of its terminal
			giveUp()
		}
		err = cmp.Or(err, r.finishOutput(patient))
	}()
	defer r.node.Close()

	err = r.serve(serving, aborting)
	if exit := new(cli.ExitError); errors.As(context.Cause(serving), &exit) {
		return exit
	}
	if err == nil && r.signalled.Load() {
		return &cli.ExitError{Code: r.cfg.StopExitCode}
	}
	return err
}

// finishOutput waits for the reader of the command's output, as the command itself would have. Once
// ctx has ended, it gives up on a reader that pauses, and returns the exit of a stop by a signal.
func (r *runner) finishOutput(ctx context.Context) error {
	if r.program.output.Close(ctx) {
		return nil
	}
	r.log.Warn("dropping the rest of the command's output: the output of highlander is not being read", "id", r.cfg.ID)
	return &cli.ExitError{Code: r.cfg.StopExitCode}
}

// signalPolicy stops the command at the first signal, and forwards the signals that are the
// command's own. A second signal kills the command, and calls abort.
func (r *runner) signalPolicy(abort context.CancelCauseFunc) SignalPolicy {
	log := r.log.With("id", r.cfg.ID)
	return SignalPolicy{
		Stop: func(sig os.Signal) {
			r.signalled.Store(true)
			r.stop(nil)
			log.Info("stopping at a signal", "signal", sig.String())
		},
		StopTime: func() time.Duration { return r.cfg.Command.Shutdown },
		Kill: func(sig os.Signal) {
			abort(errors.New("stopped at the second signal"))
			if r.program.running.Load() {
				log.Warn("killing the command at the second signal", "signal", sig.String())
				r.program.signal(syscall.SIGKILL)
			}
		},
		Forward:    r.program.signal,
		StopSignal: r.cfg.Command.StopSignal,
	}
}

// serve joins the cluster and runs the command whenever this node holds the id, until ctx ends.
// The command of --on-failure goes on until aborting ends.
func (r *runner) serve(ctx, aborting context.Context) error {
	input := guard.NewInput(r.program.inherited)
	defer input.Close()
	service := &commandService{
		run:        r.runCommand,
		output:     r.lastOutput,
		starved:    r.node.watchStarvation("").explain,
		input:      input,
		restart:    r.cfg.Restart,
		minRunTime: r.cfg.MinRunTime,
		stop:       r.stop,
		log:        r.log,
	}
	observe, err := r.eventObserver()
	if err != nil {
		return err
	}

	watched := alarm.Program{IDs: []string{r.cfg.ID}, NoRestart: r.cfg.Restart == RestartNo, GivesUp: r.cfg.WaitLimited}
	defer r.node.ReportSlowJoin(aborting, watched)()
	cluster, guarded, err := r.join(ctx)
	switch {
	case errors.Is(err, context.Canceled): // by a signal
		return nil
	case err != nil:
		return err
	}

	if err := r.program.startGuard(guarded); err != nil {
		return err
	}
	defer r.program.close()
	checks, err := StartChecks(r.cfg.Checks, highlander.LeaseInfo{ID: r.cfg.ID, Node: cluster.Node()})
	if err != nil {
		return err
	}
	defer checks.Close()
	r.cfg.Work.Publish(cluster, r.cfg.ID)
	r.startTrial(cluster, service, checks)
	r.health = checks.Health()

	alarms := r.node.NewAlarm(aborting)
	defer alarms.Close()
	alarms.Watch(watched)
	ctx = alarms.Context(ctx)

	opts := append(r.cfg.options(), highlander.WithLogger(r.log), highlander.WithObserver(func(e highlander.Event) {
		observe(e)
		alarms.Observe(e)
	}))
	singleton := highlander.Wrap(cluster, r.cfg.childSpec(service), append(opts, checks.Options()...)...)
	r.node.WatchStatus(singleton, r.statusObservers(ctx, cluster)...)
	r.node.SetPages(r.requireTrial(ui.Health(singleton)), metrics.Of(singleton))

	err = singleton.Serve(ctx)
	if errors.Is(err, highlander.ErrHeld) || errors.Is(err, highlander.ErrIneligible) {
		// Logged, not printed: --log-level warn keeps a skipped cron job from sending mail.
		r.log.Info("not waiting any longer", "id", r.cfg.ID, "cause", err)
		return &cli.ExitError{Code: r.cfg.ConflictExitCode}
	}
	return service.withExitCode(err)
}

// lastOutput returns the end of the output of the latest run, without secrets.
func (r *runner) lastOutput() string {
	return safeerr.HidePasswords(safeerr.HideVariables(r.program.output.Tail(), os.Environ(), r.cfg.Command.Args), r.clusterURL)
}

// runCommand runs the command once. Meanwhile the Service of --service reaches this pod.
func (r *runner) runCommand(ctx context.Context) (exit guard.Exit, err error) {
	r.node.WhilePublished(ctx, r.health, func(ctx context.Context) { exit, err = r.program.run(ctx) })
	return exit, err
}

// join joins the cluster, which may take for ever unless --wait is given.
func (r *runner) join(ctx context.Context) (highlander.Cluster, guard.Options, error) {
	if r.cfg.WaitLimited {
		defer time.AfterFunc(r.answerLimit(), r.giveUpOnCluster).Stop()
	}
	return r.node.Join(ctx)
}

func (r *runner) answerLimit() time.Duration { return r.cfg.Wait + answerTimeout }

// giveUpOnCluster ends a run with --wait as a failure, since nobody knows whether the command runs elsewhere.
func (r *runner) giveUpOnCluster() {
	r.stop(&cli.ExitError{Code: cli.ExitFailure, Err: fmt.Errorf("--wait %v: no answer from the cluster within %v", r.cfg.Wait, r.answerLimit())})
}

func (r *runner) eventObserver() (func(highlander.Event), error) {
	var file *EventFile
	if r.cfg.Events != "" {
		var err error
		if file, err = OpenEventFile(r.cfg.Events, r.log); err != nil {
			return nil, err
		}
	}
	return func(e highlander.Event) {
		if e.Kind == highlander.EventStarted { // the command may end before the status is next read
			r.node.Systemd.Report(true, describeRunning(e.ID))
		}
		if e.Kind == highlander.EventWaiting {
			r.queued.Store(true)
		}
		if file != nil {
			file.Write(e)
		}
	}, nil
}

func (r *runner) statusObservers(ctx context.Context, cluster highlander.Cluster) []func(highlander.Status) {
	if !r.cfg.WaitLimited {
		return nil
	}
	return []func(highlander.Status){outageLimiter(r.answerLimit(), r.giveUpOnCluster), r.refusalLimiter(ctx, cluster)}
}

// refusalLimiter returns an observer that ends the run if a server answers reads but refuses writes.
// A free id alone does not show that, since new leases may be paused. But a node that has asked for
// a lease is a member, and has renewed its session, as soon as it can write.
func (r *runner) refusalLimiter(ctx context.Context, cluster highlander.Cluster) func(highlander.Status) {
	since := time.Now()
	return func(status highlander.Status) {
		isWaiting := status.Known && status.State == highlander.Waiting && r.queued.Load()
		switch {
		case !isWaiting || !isUnlisted(ctx, cluster) && hooks.NodeOf(cluster).CheckWrite(ctx) == nil:
			since = time.Now()
		case time.Since(since) >= r.answerLimit():
			r.stop(&cli.ExitError{Code: cli.ExitFailure, Err: fmt.Errorf("--wait %v: the server has not accepted this node's writes within %v", r.cfg.Wait, r.answerLimit())})
		}
	}
}

// isUnlisted reports whether the cluster answers with its members, and this node is not among them.
func isUnlisted(ctx context.Context, cluster highlander.Cluster) bool {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	members, err := cluster.Members(ctx)
	return err == nil && !slices.ContainsFunc(members, func(m highlander.Member) bool { return m.Node == cluster.Node() })
}

// outageLimiter returns an observer that calls giveUp when this node has been waiting for limit
// without an answer from the cluster.
func outageLimiter(limit time.Duration, giveUp func()) func(highlander.Status) {
	since := time.Now()
	return func(status highlander.Status) {
		isEnding := status.State == highlander.Stopping || status.State == highlander.Idle
		switch {
		case status.Known || isEnding:
			since = time.Now()
		case time.Since(since) >= limit:
			giveUp()
		}
	}
}
