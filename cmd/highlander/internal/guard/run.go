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
	stopGrace   = 5 * time.Second // how long after Command.Shutdown the command may take to be gone
	stuckRepeat = 3 * time.Second // how often a run that is stuck is reported

	// backgroundDelay is how long processes may outlast the main process without counting as
	// background processes. The reader of a process substitution is one that does.
	backgroundDelay = 100 * time.Millisecond
)

// commandRun follows one command, from the order to start it until nothing of it is left. The
// goroutine that calls wait owns it, and calls one method for each event.
//
// Invariants:
//   - The run ends only when the guard has reported that the command is gone, or when the guard has
//     died and highlander has killed what it left behind.
//   - Once the deadline has passed, the run ends with ErrDeadline, and reports no background processes.
//   - phase only advances, until the run is detached and begins anew for its daemons.
//   - In every phase but running the guard owes a report, and is killed if the report is late. So a
//     frozen guard cannot keep a command alive.
type commandRun struct {
	id       guardproc.RunID
	task     Task
	guard    supervisedGuard
	cgroup   guardproc.Cgroup
	log      *slog.Logger // of the start and the end; see also Task.Logger
	deadline *deadline

	phase   phase
	mainPID int  // the command's process group; 0 until it has started
	exit    Exit // of the main process

	detached    bool                // only daemons are left
	daemons     []guardproc.Process // those that were left then, until the guard names the ones that it ends
	blockedPath string              // for which the start waits, as last reported
	hangErr     error               // set while the start is overdue
	stuck       stuckReport

	startDue      <-chan time.Time // nil once the command has started
	reportDue     <-chan time.Time // nil while the guard owes no report
	backgroundDue <-chan time.Time // nil unless other processes have outlasted the main process
}

// supervisedGuard is what a run needs of its guard. Outside of tests it is a [guardProcess].
type supervisedGuard interface {
	send(guardproc.Message)
	hasStartedCommands() bool
	kill()
	isDead() bool

	// cleanUp kills what a dead guard has left behind, and returns the error for its runs.
	cleanUp() error
}

// phase says which report highlander expects from the guard.
type phase int

const (
	running  phase = iota // none
	stopping              // that the command is gone or being killed, as it was told to stop
	expired               // the same, as its deadline has passed
	killing               // that the command is gone, or still being killed
)

// advance enters a later phase, and sets the time limit for its report. It ignores other phases, so
// an event that arrives late cannot lift or extend the limit.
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

// startMessage returns the order to start the command. For paths and lifeLink, see [guardproc.Message].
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

// keepsBackground reports whether the processes that outlast the main process keep running.
func (r *commandRun) keepsBackground() bool { return r.task.Background != nil }

// wait handles events until nothing of the command is left. Its results are those of [Client.Run].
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

// onStarted handles the report that the main process runs.
func (r *commandRun) onStarted(pid int) {
	r.startDue, r.hangErr = nil, nil
	r.stuck.clear()
	r.mainPID = pid
	r.exit = Exit{Code: 128 + int(syscall.SIGKILL), Signal: syscall.SIGKILL} // in case the guard dies
	r.log.Info("command started", "pid", pid, "command", r.task.Command.Args)
	if r.task.Started != nil {
		r.task.Started(pid)
	}
}

// onExited handles the report that the main process has ended, and whether others are left.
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

// onDetached handles the report that only daemons are left, and returns the context that stops them.
func (r *commandRun) onDetached(ctx context.Context, daemons []guardproc.Process) context.Context {
	r.detached, r.daemons, r.backgroundDue = true, daemons, nil
	r.stuck.clear()
	if r.deadline.passed() { // the guard is about to kill them
		return ctx
	}

	r.phase, r.reportDue = running, nil
	if r.task.Daemons == nil {
		return ctx
	}
	return r.task.Daemons.Detach(r.exit)
}

// onEnding handles the report that daemons are being stopped or killed.
func (r *commandRun) onEnding(daemons []guardproc.Process) {
	r.daemons = nil
	for _, p := range daemons {
		r.task.Logger.Info("ending a daemon", "pid", p.PID, "name", p.Name)
	}
}

// onKilling handles the report that the command was sent SIGKILL. Killing the guard would not end a
// process that survives this, so the guard only has to keep reporting.
func (r *commandRun) onKilling() {
	r.phase, r.reportDue = killing, time.After(stopGrace)
}

// onGone handles the report that nothing of the command is left, and returns the result of the run.
func (r *commandRun) onGone(m guardproc.Message) (Exit, error) {
	switch {
	case m.Errno != 0:
		return r.exit, &exec.Error{Name: r.task.Command.Path, Err: m.Errno}
	case m.Expired, r.deadline.passed():
		// The two differ if the guard got a deadline too late, or highlander this report.
		return r.exit, ErrDeadline
	}
	return r.exit, nil
}

// onGuardDied kills what the guard has left behind, and returns the result of the run.
func (r *commandRun) onGuardDied() (Exit, error) {
	err := r.cleanUp()
	if len(r.daemons) > 0 {
		r.task.Logger.Warn("the guard has died, and the daemons of a run were killed", "daemons", fmt.Sprint(r.daemons))
	}
	switch {
	case r.hangErr != nil: // first, since a killed guard that takes long to die gets no deadlines
		return r.exit, r.hangErr
	case r.deadline.passed():
		return r.exit, ErrDeadline
	}
	return r.exit, err
}

// cleanUp kills what the dead guard has left behind, and reports meanwhile what does not die. It
// returns the error for the guard's runs.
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

// onStop tells the guard to stop the command, or its daemons.
func (r *commandRun) onStop(cause error) {
	order := guardproc.Message{Kind: guardproc.MsgStop, Run: r.id}
	if r.detached {
		order.Kind, order.SpareShared = guardproc.MsgStopDaemons, r.task.Daemons == nil || r.task.Daemons.KeepsLease(cause)
	}
	r.guard.send(order)
	r.advance(stopping)
}

// onBackgroundDue reports the processes that have outlasted the main process, unless they are
// about to be stopped or killed.
func (r *commandRun) onBackgroundDue(ctx context.Context) {
	if ctx.Err() == nil && r.exit.BeforeDeadline && !r.deadline.passed() {
		r.task.Background(r.exit)
	}
}

// onStartOverdue reports a start that hangs, and gives it up unless that would kill the processes of
// other runs. It is repeated while the run lasts, since some file systems keep even a killed guard
// from ending.
func (r *commandRun) onStartOverdue() {
	r.startDue = time.After(stuckRepeat)
	switch {
	case r.hangErr != nil:
		r.stuck.show(r.hangErr)
	case r.blockedPath != "":
		r.hangErr = hangError{r.blockedPath}
		r.stuck.log(r.hangErr) // the status gets the result of the run, unless that does not come
		if r.task.Hanging != nil {
			r.task.Hanging()
		}
	}
	if !r.guard.isDead() && !r.guard.hasStartedCommands() {
		r.onReportOverdue()
	}
}

// onReportOverdue kills the guard, which may be frozen. onGuardDied follows.
func (r *commandRun) onReportOverdue() {
	if r.hangErr == nil { // otherwise the log says what is wrong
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
