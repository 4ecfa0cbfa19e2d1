//go:build unix

package guard

import (
	"context"
	"fmt"
	"log/slog"
	"os/exec"
	"syscall"
	"time"

	"highlander/cmd/highlander/internal/guard/guardproc"
)

const (
	// stopGrace is how long highlander waits for the guard's next report once the command is due for
	// SIGKILL. After that time it assumes that the guard is frozen, and kills the guard.
	stopGrace = 5 * time.Second

	// stuckRepeat is how often highlander writes to the id's status that a run hangs in its start or
	// cannot be killed.
	stuckRepeat = 3 * time.Second

	// backgroundDelay is how long other processes must outlive the main process before Task.Background
	// is called. Some exit a moment later by themselves, such as the process that a shell starts for
	// the tee in "command > >(tee log)".
	backgroundDelay = 100 * time.Millisecond
)

// commandRun is highlander's state of one run of a command, from the order to start it until all its
// processes have ended. The goroutine that calls wait owns the state, and calls one method for each
// event.
//
// Invariants:
//   - The run ends only when the guard has reported that all processes have ended, or when the guard
//     has died and highlander has killed the remaining processes.
//   - Once the deadline has passed, Task.Background is not called, and the run ends with
//     ErrDeadline, unless its start has failed or was blocked.
//   - phase only advances, with one exception: it returns to running when only daemons are left,
//     because the daemons are stopped separately.
//   - In every phase except running, the guard must send a report within a time limit, or highlander
//     kills the guard. So a frozen guard cannot keep a command alive.
type commandRun struct {
	id       guardproc.RunID
	task     Task
	guard    supervisedGuard
	cgroup   guardproc.Cgroup
	log      *slog.Logger // logs the command's start and exit; errors go to Task.Logger
	deadline *deadline

	phase   phase
	mainPID int  // also the ID of the command's process group; 0 until it has started
	exit    Exit // the exit status of the main process

	detached    bool                // all processes except daemons have ended
	daemons     []guardproc.Process // the daemons left running, to log if the guard dies; nil after MsgEnding
	blockedPath string              // the path on which the start is blocked, from the last MsgHanging
	hangErr     error               // set while the start has been blocked for longer than startGrace
	stuck       stuckReport

	startDue      <-chan time.Time // fires when the start is overdue; nil once the command has started
	reportDue     <-chan time.Time // fires when the guard is assumed frozen; nil if no report is expected
	backgroundDue <-chan time.Time // fires backgroundDelay after the main process exits and leaves others running
}

// supervisedGuard has the methods that a commandRun calls on its guard. Except in tests, it is a
// [guardProcess].
type supervisedGuard interface {
	send(guardproc.Message)
	hasStartedCommands() bool
	kill()
	isDead() bool

	// cleanUp kills the processes that a dead guard has left behind, and returns the error with which
	// the guard's runs fail.
	cleanUp() error
}

// phase says how far the termination of a command has got, and so which report highlander expects from
// the guard. If daemons remain after a stop, MsgDetached comes in place of MsgGone.
type phase int

const (
	running  phase = iota // the command is not being stopped, so no report is expected
	stopping              // the command was told to stop; MsgGone or MsgKilling is expected
	expired               // the deadline has passed; MsgGone or MsgKilling is expected
	killing               // the guard has sent SIGKILL; MsgGone or another MsgKilling is expected
)

// advance enters the phase next, and sets the time limit for the guard's report. It does nothing if the
// run has already reached that phase or a later phase, so that a late event cannot extend the time
// limit.
func (r *commandRun) advance(next phase) {
	if next <= r.phase {
		return
	}
	r.phase = next
	switch next {
	case stopping:
		r.reportDue = time.After(max(r.task.Command.Shutdown, 0) + stopGrace)
	case expired:
		r.reportDue = time.After(guardproc.CheckInterval)
	}
}

// startMessage returns the order to start the command. paths and lifeLink are described at the fields
// Paths and LifeLink of [guardproc.Message].
func (r *commandRun) startMessage(paths []string, lifeLink string) guardproc.Message {
	return guardproc.Message{
		Kind:           guardproc.MsgStart,
		Run:            r.id,
		Command:        r.task.Command,
		Paths:          paths,
		KeepBackground: r.keepsBackground(),
		AllowDaemons:   r.task.Daemons != nil && r.task.Daemons.Allowed,
		Cgroup:         r.cgroup,
		LifeLink:       lifeLink,
		Deadline:       r.deadline.get(),
	}
}

// keepsBackground reports whether the command's other processes may keep running after its main process
// has exited.
func (r *commandRun) keepsBackground() bool { return r.task.Background != nil }

// wait handles the guard's reports and the run's timers until all processes of the command have ended.
// It returns the same results as [Client.Run].
func (r *commandRun) wait(ctx context.Context, reports <-chan guardproc.Message) (Exit, error) {
	r.stuck = stuckReport{ctx: ctx, logger: r.task.Logger}
	defer r.stuck.clear()

	stop := ctx.Done()
	for {
		select {
		case m, alive := <-reports:
			switch {
			case !alive:
				return r.onGuardDied()
			case m.Kind == guardproc.MsgHanging:
				r.blockedPath = m.BlockedPath
			case m.Kind == guardproc.MsgStarted:
				r.onStarted(m.PID)
			case m.Kind == guardproc.MsgExited:
				r.onExited(m.Exit, m.OthersLeft)
			case m.Kind == guardproc.MsgDetached:
				ctx = r.onDetached(ctx, m.Processes)
				stop = ctx.Done()
			case m.Kind == guardproc.MsgEnding:
				r.onEnding(m.Processes)
			case m.Kind == guardproc.MsgKilling:
				r.onKilling()
			case m.Kind == guardproc.MsgSurviving:
				r.stuck.show(guardproc.SurvivorsError(m.Processes))
			case m.Kind == guardproc.MsgGone:
				return r.onGone(m)
			}
		case <-r.deadline.expired:
			r.advance(expired)
		case <-r.startDue:
			r.onStartOverdue()
		case <-stop:
			stop = nil
			r.onStop(context.Cause(ctx))
		case <-r.backgroundDue:
			r.onBackgroundDue(ctx)
		case <-r.reportDue:
			r.onReportOverdue()
		}
	}
}

// onStarted handles the guard's report that the main process has started.
func (r *commandRun) onStarted(pid int) {
	r.startDue, r.hangErr = nil, nil
	r.stuck.clear()
	r.mainPID = pid
	// Assume for now that SIGKILL has ended the command. This exit status is returned if the guard dies
	// before it reports the real status.
	r.exit = Exit{Code: 128 + int(syscall.SIGKILL), Signal: syscall.SIGKILL}
	r.log.Info("command started", "pid", pid, "program", r.task.Command.Path) // any argument may be a secret
	if r.task.Started != nil {
		r.task.Started(pid)
	}
}

// onExited handles the guard's report that the main process has exited. others is true if the command
// still has other processes, not counting daemons.
func (r *commandRun) onExited(exit Exit, others bool) {
	r.exit = exit
	r.log.Info("command ended", "code", exit.Code, "signal", signalName(exit.Signal))
	if !others {
		return
	}
	if r.keepsBackground() {
		r.backgroundDue = time.After(backgroundDelay)
	} else {
		r.log.Info("ending what the command left behind", "grace", r.task.Command.Shutdown)
	}
}

// onDetached handles the guard's report that all processes of the run except its daemons have ended. It
// returns the context whose end stops the daemons.
func (r *commandRun) onDetached(ctx context.Context, daemons []guardproc.Process) context.Context {
	r.detached, r.daemons, r.backgroundDue = true, daemons, nil
	r.stuck.clear()
	if r.deadline.passed() { // the guard is about to kill the daemons
		return ctx
	}

	r.phase, r.reportDue = running, nil
	if r.task.Daemons == nil {
		return ctx
	}
	return r.task.Daemons.Detach(r.exit)
}

// onEnding handles the guard's report that it is stopping or killing these daemons.
func (r *commandRun) onEnding(daemons []guardproc.Process) {
	r.daemons = nil
	for _, p := range daemons {
		r.task.Logger.Info("ending a daemon", "pid", p.PID, "name", p.Name)
	}
}

// onKilling handles the guard's report that it has sent SIGKILL to the command. The guard repeats this
// report while processes remain, and each repetition postpones the time at which highlander kills the
// guard, because killing the guard would not end a process that survives SIGKILL.
func (r *commandRun) onKilling() {
	r.phase, r.reportDue = killing, time.After(stopGrace)
}

// onGone handles the guard's report that all processes of the command have ended, and returns the
// result of the run.
func (r *commandRun) onGone(m guardproc.Message) (Exit, error) {
	switch {
	case m.Errno != 0:
		return r.exit, &exec.Error{Name: r.task.Command.Path, Err: m.Errno}
	case m.Expired, r.deadline.passed():
		// Both conditions are needed. Only m.Expired is true if a renewed deadline reached the guard
		// too late. Only passed is true if this report reached highlander after the deadline.
		return r.exit, ErrDeadline
	}
	return r.exit, nil
}

// onGuardDied kills the processes that the dead guard has left behind, and returns the result of the
// run.
func (r *commandRun) onGuardDied() (Exit, error) {
	err := r.cleanUp()
	if len(r.daemons) > 0 {
		r.task.Logger.Warn("the guard has died, and the daemons of a run were killed", "daemons", fmt.Sprint(r.daemons))
	}
	switch {
	// A blocked start takes precedence over the deadline. The blocked file system can also delay the
	// exit of the killed guard. The deadline is not renewed meanwhile, so it passes, and ErrDeadline
	// would hide the real cause.
	case r.hangErr != nil:
		return r.exit, r.hangErr
	case r.deadline.passed():
		return r.exit, ErrDeadline
	}
	return r.exit, err
}

// cleanUp kills the processes that the dead guard has left behind, and waits until they have ended.
// While it waits, it periodically shows in the id's status that the run is stuck. It returns the error
// with which the guard's runs fail.
func (r *commandRun) cleanUp() error {
	done := make(chan error)
	go func() {
		killCommand(r.mainPID, r.cgroup)
		done <- r.guard.cleanUp()
	}()
	for {
		select {
		case err := <-done:
			return err
		case <-time.After(stuckRepeat):
		}
		if r.hangErr != nil {
			r.stuck.show(r.hangErr)
		} else if left := survivors(); len(left) > 0 {
			r.stuck.show(guardproc.SurvivorsError(left))
		}
	}
}

// onStop tells the guard to stop the command or, if only daemons are left, to stop the daemons.
func (r *commandRun) onStop(cause error) {
	order := guardproc.Message{Kind: guardproc.MsgStop, Run: r.id}
	if r.detached {
		order.Kind, order.SpareShared = guardproc.MsgStopDaemons, r.task.Daemons == nil || r.task.Daemons.KeepsLease(cause)
	}
	r.guard.send(order)
	r.advance(stopping)
}

// onBackgroundDue tells the task that other processes have outlived the main process, unless those
// processes are about to be stopped or killed.
func (r *commandRun) onBackgroundDue(ctx context.Context) {
	if ctx.Err() == nil && r.exit.BeforeDeadline && !r.deadline.passed() {
		r.task.Background(r.exit)
	}
}

// onStartOverdue handles a command that has not started within startGrace. It logs the path on which
// the start is blocked, if the guard has sent one. It aborts the start by killing the guard, unless
// the guard has processes of other runs, which would die too. It is called again every stuckRepeat
// until the command starts or the run ends, because some file systems keep even a killed guard from
// exiting.
func (r *commandRun) onStartOverdue() {
	r.startDue = time.After(stuckRepeat)
	switch {
	case r.hangErr != nil:
		r.stuck.show(r.hangErr)
	case r.blockedPath != "":
		r.hangErr = hangError{r.blockedPath}
		// Only log the blocked start for now. Usually the guard is killed below, and the run then ends
		// with this error, which puts it into the id's status. Otherwise the next call of
		// onStartOverdue puts it there.
		r.stuck.log(r.hangErr)
		if r.task.Hanging != nil {
			r.task.Hanging()
		}
	}
	if !r.guard.isDead() && !r.guard.hasStartedCommands() {
		r.onReportOverdue()
	}
}

// onReportOverdue kills a guard that has not reported in time, and so may be frozen. The guard's death
// then leads to a call of onGuardDied.
func (r *commandRun) onReportOverdue() {
	if r.hangErr == nil { // a blocked start has been logged already, with its own error
		r.task.Logger.Warn("killing guard and command: the guard has not reported in time")
	}
	r.guard.kill()
}

func signalName(s syscall.Signal) string {
	if s == 0 {
		return ""
	}
	return s.String()
}
