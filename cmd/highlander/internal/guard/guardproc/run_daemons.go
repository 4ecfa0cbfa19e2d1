//go:build unix

package guardproc

import "time"

// The guard gets no event when a process leaves the command's Unix session, and in "setsid program &"
// that can happen after the shell has exited. So the guard scans for daemons repeatedly, at intervals
// that grow from the minimum to the maximum.
const (
	minScanInterval = Instant(10 * time.Millisecond)
	maxScanInterval = Instant(time.Second)
)

// daemonState is the part of a run's state that concerns daemons. A daemon is a process that a
// command has left in another Unix session when it ended by itself, or an orphan that the guard cannot
// attribute to a single run.
type daemonState struct {
	allowed bool    // the command may leave daemons; from Message.AllowDaemons
	endedAt Instant // when the main process ended by itself; 0 until then, or if it may not leave daemons
	scanAt  Instant // when to scan for daemons next

	detached       bool // only daemons are left, and MsgDetached was sent
	spareShared    bool // the stop must spare daemons that may also belong to another run
	endingReported bool // MsgEnding has told highlander that the daemons are being stopped or killed
}

// followDaemons finds the run's daemons after the command has ended by itself, and excludes them from
// the processes that a stop affects. With spareShared, it instead gives up the daemons that may also
// belong to another run.
func (r *run) followDaemons(at Instant, mainJustEnded bool) {
	d := &r.daemons
	wasSignaled := r.isStopping() && !r.stopDue
	if mainJustEnded && d.allowed && !wasSignaled {
		d.endedAt, d.scanAt = at, at
	}

	switch {
	case d.spareShared:
		r.tree.disownShared()
	// Do not scan after the stop signal was sent. The signal ends parent processes, and the orphans
	// that they leave must not be taken for daemons.
	case d.endedAt == 0 || d.detached || wasSignaled:
		d.scanAt = never
	case at >= d.scanAt || r.tree.hasChanged() || r.stopDue:
		r.tree.excludeDaemons()
		d.scanAt = at + min(max(at-d.endedAt, minScanInterval), maxScanInterval)
	}
}

// detach is called when all processes of a run except daemons have ended, and reports whether there are
// daemons. If so, it normally begins the run's second stage: the daemons become the run's processes,
// any stop in progress is reset, and highlander gets MsgDetached.
func (r *run) detach() bool {
	if len(r.tree.excludedDaemons()) == 0 {
		return false
	}
	if r.expired || r.aborted { // the daemons are about to be killed, so do not wait for an order to stop them
		return true
	}

	r.tree.includeDaemons()
	r.tree.detach()
	r.daemons.detached, r.daemons.scanAt = true, never
	r.signals, r.stopDue, r.killAt, r.killAgainAt, r.reportSurvivorsAt = nil, false, never, 0, 0
	r.report(Message{Kind: MsgDetached, Processes: r.tree.roots()})
	return true
}

// includeDaemons adds the excluded daemons back to the run's processes, so that the next kill reaches
// them, and sends MsgEnding for them. It reports whether there were any.
func (r *run) includeDaemons() bool {
	excluded := r.tree.excludedDaemons()
	if len(excluded) > 0 {
		r.report(Message{Kind: MsgEnding, Processes: excluded})
		r.tree.includeDaemons()
	}
	return len(excluded) > 0
}

// reportEndingDaemons sends MsgEnding, once, for a run that has only daemons left. Call it before the
// daemons are signaled, while their names can still be read.
func (r *run) reportEndingDaemons() {
	if d := &r.daemons; d.detached && !d.endingReported {
		d.endingReported = true
		r.report(Message{Kind: MsgEnding, Processes: r.tree.roots()})
	}
}
