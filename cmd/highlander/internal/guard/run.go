//go:build unix

package guard

import (
	"context"
	"log/slog"
	"os/exec"
	"syscall"
	"time"

	"highlander/cmd/highlander/internal/guard/guardproc"
	"highlander/internal/sys/boottime"
)

const (
	startGrace = 10 * time.Second // how long the start of a guard, or of a command, may take
	stopGrace  = 5 * time.Second  // how long after Command.Shutdown the command may take to be gone

	// stragglerTime is how long processes may outlast the main process without counting as
	// background processes. The reader of a process substitution is one that does.
	stragglerTime = 100 * time.Millisecond

	// deadlineTolerance is how far a deadline may move without counting as changed. Two readings of
	// the same deadline differ slightly, as each is converted between clocks.
	deadlineTolerance = time.Millisecond
)

// commandRun follows one command, from the order to start it until nothing of it is left. The
// goroutine that calls wait owns it, and calls one method for each event.
//
// Invariants:
//   - The run ends only when the guard has reported that the command is gone, or when the guard has
//     died and highlander has killed what it left behind.
//   - deadline is the last deadline that the guard was sent. Once it has passed it never changes,
//     since another node may have taken over. The run then ends with ErrDeadline, and reports no
//     background processes.
//   - phase only advances. In every phase but running the guard owes a report, and is killed if the
//     report is late. So a frozen guard cannot keep a command alive.
type commandRun struct {
	task   Task
	guard  supervisedGuard
	cgroup guardproc.Cgroup
	log    *slog.Logger

	deadline guardproc.Instant
	phase    phase
	group    int  // the command's process group; 0 until it has started
	exit     Exit // of the main process

	reportDue     <-chan time.Time // nil while the guard owes no report
	backgroundDue <-chan time.Time // nil unless other processes have outlasted the main process
}

// supervisedGuard is what a run does to its guard. Outside of tests it is a [guardProcess].
type supervisedGuard interface {
	send(guardproc.Message)
	kill()
}

// phase says which report highlander expects from the guard.
type phase int

const (
	starting phase = iota + 1 // that the command has started
	running                   // none
	stopping                  // that the command is gone, as it was told to stop
	expired                   // that the command is gone, as its deadline has passed
)

// advance enters a later phase, and sets the time limit for its report. It ignores other phases, so
// an event that arrives late cannot lift or extend the limit.
func (r *commandRun) advance(next phase) {
	if next <= r.phase {
		return
	}
	r.phase = next
	switch next {
	case starting:
		r.reportDue = time.After(startGrace)
	case running:
		r.reportDue = nil
	case stopping:
		r.reportDue = time.After(max(r.task.Command.Shutdown, 0) + stopGrace)
	case expired:
		r.reportDue = time.After(guardproc.CheckInterval)
	}
}

// start orders the guard to start the command. For paths and lifeLink, see [guardproc.Message].
func (r *commandRun) start(paths []string, lifeLink string) {
	r.guard.send(guardproc.Message{
		Kind:     guardproc.MsgStart,
		Command:  r.task.Command,
		Paths:    paths,
		Keep:     r.keepsBackground(),
		Cgroup:   r.cgroup,
		LifeLink: lifeLink,
		Deadline: r.deadline,
	})
	r.advance(starting)
}

// keepsBackground reports whether the processes that outlast the main process keep running.
func (r *commandRun) keepsBackground() bool { return r.task.Background != nil }

// wait handles events until nothing of the command is left. Its results are those of [Client.Run].
func (r *commandRun) wait(ctx context.Context, reports <-chan guardproc.Message) (Exit, error) {
	check := time.NewTimer(untilNextCheck())
	defer check.Stop()
	stop := ctx.Done()
	for {
		select {
		case m, alive := <-reports:
			switch {
			case !alive:
				return r.onGuardDied()
			case m.Kind == guardproc.MsgStarted:
				r.onStarted(m.PID)
			case m.Kind == guardproc.MsgExited:
				r.onExited(m.Exit, m.Others)
			case m.Kind == guardproc.MsgGone:
				return r.onGone(m)
			}
		case <-check.C:
			check.Reset(untilNextCheck())
			r.onCheck()
		case <-stop:
			stop = nil
			r.onStop()
		case <-r.backgroundDue:
			r.onBackgroundDue(ctx)
		case <-r.reportDue:
			r.onReportOverdue()
		}
	}
}

// onStarted handles the report that the main process runs.
func (r *commandRun) onStarted(pid int) {
	r.advance(running)
	r.group = pid
	r.exit = Exit{Code: 128 + int(syscall.SIGKILL), Signal: syscall.SIGKILL} // in case the guard dies
	r.log.Info("command started", "pid", pid, "command", r.task.Command.Args)
	if r.task.Started != nil {
		r.task.Started()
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
		r.backgroundDue = time.After(stragglerTime)
	} else {
		r.log.Info("ending what the command left behind", "grace", r.task.Command.Shutdown)
	}
}

// onGone handles the report that nothing of the command is left, and returns the result of the run.
func (r *commandRun) onGone(m guardproc.Message) (Exit, error) {
	switch {
	case m.Errno != 0:
		return r.exit, &exec.Error{Name: r.task.Command.Path, Err: m.Errno}
	case m.Expired, r.deadline.Passed():
		// The two differ if the guard got a deadline too late, or highlander this report.
		return r.exit, ErrDeadline
	}
	return r.exit, nil
}

// onGuardDied kills what the guard has left behind, and returns the result of the run.
func (r *commandRun) onGuardDied() (Exit, error) {
	endOrphans(r.group, r.cgroup)
	if r.deadline.Passed() {
		return r.exit, ErrDeadline
	}
	return r.exit, ErrGuardDied
}

// onCheck follows the task's deadline, unless the previous deadline has passed.
func (r *commandRun) onCheck() {
	if next, ok := nextDeadline(r.deadline, r.task.Deadline); ok {
		r.moveDeadline(next)
	} else {
		r.advance(expired)
	}
}

// moveDeadline sends a deadline to the guard only if it has changed: each message wakes the guard,
// which otherwise sleeps until its deadline.
func (r *commandRun) moveDeadline(next guardproc.Instant) {
	if time.Duration(next-r.deadline).Abs() > deadlineTolerance {
		r.deadline = next
		r.guard.send(guardproc.Message{Kind: guardproc.MsgDeadline, Deadline: next})
	}
}

// onStop tells the guard to stop the command.
func (r *commandRun) onStop() {
	r.guard.send(guardproc.Message{Kind: guardproc.MsgStop})
	r.advance(stopping)
}

// onBackgroundDue reports the processes that have outlasted the main process, unless they are
// about to be stopped or killed.
func (r *commandRun) onBackgroundDue(ctx context.Context) {
	if ctx.Err() == nil && r.exit.BeforeDeadline && !r.deadline.Passed() {
		r.task.Background(r.exit)
	}
}

// onReportOverdue kills the guard, which may be frozen. onGuardDied follows.
func (r *commandRun) onReportOverdue() {
	r.log.Warn("killing guard and command: the guard has not reported in time")
	r.guard.kill()
}

// nextDeadline reads the deadline that replaces current. It reports false if current has passed:
// highlander was frozen or the lease is lost, and another node may have taken over.
func nextDeadline(current guardproc.Instant, read func() time.Time) (next guardproc.Instant, ok bool) {
	next = guardproc.InstantOf(read()) // before the check, as highlander may be frozen between the two
	return next, !current.Passed()
}

// untilNextCheck returns the time until the clock reaches a multiple of CheckInterval. All runs
// check at those moments, so that highlander wakes once for all of them.
func untilNextCheck() time.Duration {
	return guardproc.CheckInterval - boottime.Now()%guardproc.CheckInterval
}

func signalName(s syscall.Signal) string {
	if s == 0 {
		return ""
	}
	return s.String()
}
