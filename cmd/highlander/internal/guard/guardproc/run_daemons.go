//go:build unix

package guardproc

import "time"

// Nothing tells the guard when a process leaves its session, and "setsid program &" may do that after
// the shell has exited. So the guard looks again, after pauses that grow between these limits.
const (
	minScanInterval = Instant(10 * time.Millisecond)
	maxScanInterval = Instant(time.Second)
)

// daemonState is what a run knows of its daemons. A daemon is what a successful command leaves behind
// in a session of its own, or an orphan that may belong to several runs.
type daemonState struct {
	allowed     bool    // see Message.Detaches
	succeededAt Instant // 0 unless the command has succeeded by itself
	scanAt      Instant // when to look for daemons next

	detached       bool // the second stage of the run has begun
	spareShared    bool // see Message.SpareShared
	endingReported bool // MsgEnding was sent
}

// followDaemons tells the daemons from the other processes. exit is not nil if the main process has
// just ended.
func (r *run) followDaemons(at Instant, exit *Exit) {
	d := &r.daemons
	wasSignaled := r.isStopping() && !r.stopDue
	if exit != nil && exit.Code == 0 && d.allowed && !wasSignaled {
		d.succeededAt, d.scanAt = at, at
	}

	switch {
	case d.spareShared:
		r.tree.disownShared()
	case d.succeededAt == 0 || d.detached || wasSignaled: // a signal makes orphans, and those are no daemons
		d.scanAt = never
	case at >= d.scanAt || r.tree.hasChanged() || r.stopDue:
		r.tree.excludeDaemons()
		d.scanAt = at + min(max(at-d.succeededAt, minScanInterval), maxScanInterval)
	}
}

// detach begins the second stage of a run whose other processes are gone, and reports whether it has one.
func (r *run) detach() bool {
	if len(r.tree.excludedDaemons()) == 0 {
		return false
	}
	if r.expired || r.aborted { // check is about to kill them
		return true
	}

	r.tree.includeDaemons()
	r.tree.detach()
	r.daemons.detached, r.daemons.scanAt = true, never
	r.signals, r.stopDue, r.killAt, r.killAgainAt, r.reportSurvivorsAt = nil, false, never, 0, 0
	r.report(Message{Kind: MsgDetached, Processes: r.tree.roots()})
	return true
}

// includeDaemons makes the next kill hit the daemons that were set aside, and reports whether there are any.
func (r *run) includeDaemons() bool {
	excluded := r.tree.excludedDaemons()
	if len(excluded) > 0 {
		r.report(Message{Kind: MsgEnding, Processes: excluded})
		r.tree.includeDaemons()
	}
	return len(excluded) > 0
}

// reportEndingDaemons names the daemons of the second stage, before their first signal.
func (r *run) reportEndingDaemons() {
	if d := &r.daemons; d.detached && !d.endingReported {
		d.endingReported = true
		r.report(Message{Kind: MsgEnding, Processes: r.tree.roots()})
	}
}
