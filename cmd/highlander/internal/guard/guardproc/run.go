//go:build unix

package guardproc

import (
	"cmp"
	"os"
	"syscall"
	"time"
)

// survivalTime is how long a process may stay alive after SIGKILL before the guard sends MsgSurviving.
// The kernel can need seconds to tear down many or large processes.
const survivalTime = Instant(3 * time.Second)

// run is the guard's state of one command, from the order to start it until all its processes have
// ended. Handling an order only sets fields; the method check then acts on them.
//
// A run with daemons has two stages. In the first stage, the processes that are not daemons exit or
// are stopped. In the second stage only the daemons are left, and a separate order stops them. Only
// the deadline, an order to send SIGKILL and the death of highlander end both kinds of process at
// once.
type run struct {
	id             RunID
	reports        *reportPipe
	cgroup         Cgroup
	link           lifeLink
	keepBackground bool // do not stop other processes when the main process exits
	stopSignal     syscall.Signal
	signalMain     bool
	shutdown       time.Duration

	launch  *launch    // the request to start the command; nil once it has started
	tree    processSet // the command's processes; nil until the main thread begins the start
	daemons daemonState
	gone    bool

	deadline          Instant
	expired           bool             // the deadline has passed
	signals           []syscall.Signal // signals that are not yet sent to the main process
	stopDue           bool             // a stop was ordered, and the stop signal is not yet sent
	killAt            Instant          // when to send SIGKILL; equals never until a stop or a kill begins
	aborted           bool             // highlander has ordered SIGKILL, or has died
	killAgainAt       Instant          // when to send SIGKILL again
	reportSurvivorsAt Instant          // when to report processes that survive SIGKILL; 0 before the first kill
}

func newRun(l *launch, reports *reportPipe) *run {
	m := &l.order
	return &run{
		id:             m.Run,
		reports:        reports,
		cgroup:         m.Cgroup,
		link:           holdLifeLink(m.LifeLink),
		keepBackground: m.KeepBackground,
		stopSignal:     cmp.Or(m.Command.StopSignal, syscall.SIGTERM),
		signalMain:     m.Command.SignalMain,
		shutdown:       max(m.Command.Shutdown, 0),
		launch:         l,
		daemons:        daemonState{allowed: m.AllowDaemons, scanAt: never},
		deadline:       m.Deadline,
		killAt:         never,
	}
}

func (r *run) isWaiting() bool    { return r.tree == nil }
func (r *run) isStopping() bool   { return r.killAt != never }
func (r *run) waitsForMain() bool { return r.signalMain && !r.tree.mainHasEnded() }

func (r *run) report(m Message) {
	m.Run = r.id
	r.reports.add(m)
}

// reportUnlessFull sends a periodic report, but skips it if the pipe to highlander is full. Otherwise
// such reports would accumulate in memory while highlander is frozen.
func (r *run) reportUnlessFull(m Message) {
	if !r.reports.full {
		r.report(m)
	}
}

// moveDeadline sets the deadline to next, provided that highlander issued next before the current
// deadline, and that the run has not expired yet. It does not matter how late the guard reads the
// order. A renewal that was issued after the current deadline is ignored, because another node may have
// taken over by then.
func (r *run) moveDeadline(next, issued Instant) {
	if issued < r.deadline && !r.expired {
		r.deadline = next
	}
}

func (r *run) orderSignal(sig syscall.Signal) {
	if sig == syscall.SIGKILL {
		r.killAt, r.aborted = 0, true
	} else {
		r.signals = append(r.signals, sig)
	}
}

func (r *run) orderStop() {
	if !r.isStopping() {
		r.stopDue, r.killAt = true, Now()+Instant(r.shutdown)
	}
}

func (r *run) onStarted(pid int, cgroup Cgroup) {
	r.launch.close()
	r.launch = nil
	r.tree.setLeader(pid, cgroup)
	r.report(Message{Kind: MsgStarted, PID: pid})
}

// check sends the signals and reports that are due at the time at. It kills the command if the
// deadline has passed, if highlander has ordered SIGKILL or has died, or if the command was told to
// stop and its shutdown time-out has expired. It returns the latest time at which it must be called
// again.
func (r *run) check(at Instant) (next Instant) {
	if r.launch == nil {
		r.follow(at)
	}
	if r.gone {
		return never
	}

	r.expired = at >= r.deadline
	end := min(r.killAt, r.deadline)
	if r.launch != nil {
		r.launch.notAfter.Store(int64(end))
	}
	switch {
	case at < end:
		return min(end, r.daemons.scanAt)
	case r.isWaiting():
		r.cancel()
		return never
	}

	hasMore := (r.expired || r.aborted) && r.includeDaemons()
	if hasMore || at >= r.killAgainAt || r.tree.hasChanged() {
		r.kill(at)
	}
	return r.killAgainAt
}

// follow reports the exit of the main process, and the end of all processes, to highlander. It also
// sends the pending signals and the stop signal. Call it only after the command has started.
func (r *run) follow(at Instant) {
	exit := r.tree.takeExit()
	r.followDaemons(at, exit != nil)
	left := r.tree.hasProcesses()
	if exit != nil {
		exit.BeforeDeadline = !r.expired
		r.report(Message{Kind: MsgExited, Exit: *exit, OthersLeft: left})
	}
	if !left {
		if !r.detach() {
			r.finish(0)
		}
		return
	}

	for _, sig := range r.signals {
		r.tree.signalMain(sig)
	}
	r.signals = nil
	if exit != nil && !r.keepBackground {
		r.orderStop()
	}
	if r.isStopping() {
		r.stop(exit != nil)
	}
}

// stop sends the stop signal to the processes that are due for it: first to the process group, or with
// signalMain to the main process and to the group after its exit. Processes outside that group get the
// signal when they become orphans, or at once if the run has only background processes left.
func (r *run) stop(mainJustEnded bool) {
	switch {
	case r.stopDue:
		r.stopDue = false
		r.reportEndingDaemons()
		r.tree.prepareStop()
		r.sendStopSignal()
		if r.keepBackground && r.tree.mainHasEnded() {
			r.tree.stopOtherGroups(r.stopSignal)
		}
	case mainJustEnded && r.signalMain:
		r.sendStopSignal()
	}
	if r.tree.hasChanged() && !r.waitsForMain() && !r.killAt.Passed() {
		r.tree.stopOrphans(r.stopSignal)
	}
}

// sendStopSignal sends the stop signal to the command's process group. With signalMain, it signals only
// the main process for as long as that is alive.
func (r *run) sendStopSignal() {
	if r.waitsForMain() {
		r.tree.signalMain(r.stopSignal)
	} else {
		r.tree.signalGroup(r.stopSignal)
	}
	r.tree.signalGroup(syscall.SIGCONT) // a suspended process cannot handle the stop signal until it is resumed
}

func (r *run) kill(at Instant) {
	r.reportEndingDaemons()
	r.tree.kill()
	r.killAt, r.killAgainAt, r.reportSurvivorsAt = at, at+Instant(CheckInterval), cmp.Or(r.reportSurvivorsAt, at+survivalTime)
	r.reportUnlessFull(Message{Kind: MsgKilling})
	if at >= r.reportSurvivorsAt {
		r.reportSurvivorsAt = at + survivalTime
		r.reportSurvivors()
	}
}

// reportSurvivors reports the processes that are still alive after SIGKILL. If highlander has died, it
// writes them once to the guard's standard error instead, because no other log is left.
func (r *run) reportSurvivors() {
	survivors := r.tree.processes()
	switch {
	case len(survivors) == 0:
	case r.reports.highlanderDied:
		r.reportSurvivorsAt = never
		line := "highlander has died, and its command may run twice: " + SurvivorsError(survivors).Error() + "\n"
		// Write in a goroutine, because the write blocks if nobody reads the standard error.
		go func() { _, _ = os.Stderr.WriteString(line) }()
	default:
		r.reportUnlessFull(Message{Kind: MsgSurviving, Processes: survivors})
	}
}

// cancel ends a run that has not started yet, because its deadline has passed or it is due to be
// killed. Unless the deadline has passed, cancel sends MsgExited as if SIGKILL had ended the command.
func (r *run) cancel() {
	if !r.expired {
		r.report(Message{Kind: MsgExited, Exit: Exit{Code: 128 + int(syscall.SIGKILL), Signal: syscall.SIGKILL, BeforeDeadline: true}})
	}
	r.finish(0)
}

// finish releases the resources of a run whose processes have all ended, and sends MsgGone. startError
// is why the command could not be started, or 0. Removing the [lifeLink] also shows the other nodes of
// this host that the command has ended.
func (r *run) finish(startError syscall.Errno) {
	if r.launch != nil {
		r.launch.close()
	}
	if r.tree != nil {
		r.tree.remove()
	}
	r.link.remove()
	r.cgroup.Remove()
	r.gone = true
	r.report(Message{Kind: MsgGone, Errno: startError, Expired: r.expired})
}
