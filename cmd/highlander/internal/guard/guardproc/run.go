//go:build unix

package guardproc

import (
	"cmp"
	"os"
	"syscall"
	"time"
)

// survivalTime is how long a process may outlive SIGKILL before that is reported. The kernel may need
// seconds to tear down processes that are many or large.
const survivalTime = Instant(3 * time.Second)

// run is one command of a guard, from the order to start it until nothing of it is left. Orders only
// change its fields, and check acts on them.
//
// A run with daemons has two stages: first the command's other processes end or are stopped, and then
// the daemons. Only the deadline and SIGKILL end both at once.
type run struct {
	id             RunID
	reports        *reportPipe
	cgroup         Cgroup
	link           lifeLink
	keepBackground bool // what the main process leaves behind keeps running
	stopSignal     syscall.Signal
	signalMain     bool
	shutdown       time.Duration

	launch  *launch    // nil once the command has started
	tree    processSet // nil while the run waits for the main thread
	daemons daemonState
	gone    bool

	deadline          Instant
	expired           bool             // the deadline has passed
	signals           []syscall.Signal // still to be sent to the main process
	stopDue           bool             // the stop signal is still to be sent
	killAt            Instant          // never until the command is to stop
	aborted           bool             // SIGKILL was ordered
	killAgainAt       Instant          // when SIGKILL is repeated
	reportSurvivorsAt Instant          // when processes that have outlived SIGKILL are reported; 0 before the first kill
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

// repeat sends a report that is sent again and again. Those must not pile up while highlander is frozen.
func (r *run) reportUnlessFull(m Message) {
	if !r.reports.full {
		r.report(m)
	}
}

// moveDeadline takes a deadline that was issued before the current one had passed, however late the
// guard reads it. After that moment, another node may have taken over.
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

// check does what is due at the given instant, and returns when to check again at the latest.
func (r *run) check(at Instant) (next Instant) {
	if r.launch == nil {
		r.follow(at)
	}
	if r.gone {
		return never
	}

	r.expired = at >= r.deadline // highlander has neither renewed the lease nor ended the command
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

// follow reports what has become of a command that has started, and sends it the signals that are due.
func (r *run) follow(at Instant) {
	exit := r.tree.takeExit()
	r.followDaemons(at, exit)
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

// stop sends the stop signal to the processes whose turn it is.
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

// sendStopSignal signals the process group, or the main process while that is to stop first.
func (r *run) sendStopSignal() {
	if r.waitsForMain() {
		r.tree.signalMain(r.stopSignal)
	} else {
		r.tree.signalGroup(r.stopSignal)
	}
	r.tree.signalGroup(syscall.SIGCONT) // a suspended process handles no signal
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

// reportSurvivors names the processes that have outlived SIGKILL. If highlander has died, the guard's
// standard error is the only log that is left.
func (r *run) reportSurvivors() {
	survivors := r.tree.processes()
	switch {
	case len(survivors) == 0:
	case r.reports.highlanderDied:
		r.reportSurvivorsAt = never
		line := "highlander has died, and its command may run twice: " + SurvivorsError(survivors).Error() + "\n"
		go func() { _, _ = os.Stderr.WriteString(line) }() // it may block until the guard exits
	default:
		r.reportUnlessFull(Message{Kind: MsgSurviving, Processes: survivors})
	}
}

// cancel ends a run whose time is up before its start. If it was stopped, it counts as killed.
func (r *run) cancel() {
	if !r.expired {
		r.report(Message{Kind: MsgExited, Exit: Exit{Code: 128 + int(syscall.SIGKILL), Signal: syscall.SIGKILL, BeforeDeadline: true}})
	}
	r.finish(0)
}

// finish tells highlander, and the other nodes of this host, that nothing of the command is left.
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
