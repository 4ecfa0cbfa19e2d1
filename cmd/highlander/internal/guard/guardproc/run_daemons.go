//go:build unix

package guardproc

import "time"

// Nothing tells the guard when a process leaves its session, and "setsid program &" may do that after
// the shell has exited. So the guard looks again, after pauses that grow between these limits.
const (
	shortestLookPause = Instant(10 * time.Millisecond)
	longestLookPause  = Instant(time.Second)
)

// daemonState is what a run knows of its daemons. A daemon is what a successful command leaves behind
// in a session of its own, or an orphan that may belong to several runs.
type daemonState struct {
	allowed     bool    // see Message.Detaches
	succeededAt Instant // 0 unless the command has succeeded by itself
	lookAt      Instant // when to look for daemons next

	detached bool // the second stage of the run has begun
	ownOnly  bool // see Message.OwnOnly
	named    bool // MsgEnding was sent
}

// followDaemons tells the daemons from the other processes. exit is not nil if the main process has
// just ended.
func (r *run) followDaemons(at Instant, exit *Exit) {
	d := &r.daemons
	wasSignaled := r.isStopping() && !r.stopDue
	if exit != nil && exit.Code == 0 && d.allowed && !wasSignaled {
		d.succeededAt, d.lookAt = at, at
	}

	switch {
	case d.ownOnly:
		r.tree.disownShared()
	case d.succeededAt == 0 || d.detached || wasSignaled: // a signal makes orphans, and those are no daemons
		d.lookAt = never
	case at >= d.lookAt || r.tree.hasChanged() || r.stopDue:
		r.tree.setDaemonsAside()
		d.lookAt = at + min(max(at-d.succeededAt, shortestLookPause), longestLookPause)
	}
}

// detach begins the second stage of a run whose other processes are gone, and reports whether it has one.
func (r *run) detach() bool {
	if len(r.tree.daemonsAside()) == 0 {
		return false
	}
	if r.expired || r.aborted { // check is about to kill them
		return true
	}

	r.tree.includeDaemons()
	r.tree.detach()
	r.daemons.detached, r.daemons.lookAt = true, never
	r.signals, r.stopDue, r.killAt, r.repeatAt, r.goneBy = nil, false, never, 0, 0
	r.report(Message{Kind: MsgDetached, Processes: r.tree.roots()})
	return true
}

// includeDaemons makes the next kill hit the daemons that were set aside, and reports whether there are any.
func (r *run) includeDaemons() bool {
	aside := r.tree.daemonsAside()
	if len(aside) > 0 {
		r.report(Message{Kind: MsgEnding, Processes: aside})
		r.tree.includeDaemons()
	}
	return len(aside) > 0
}

// reportEndingDaemons names the daemons of the second stage, before their first signal.
func (r *run) reportEndingDaemons() {
	if d := &r.daemons; d.detached && !d.named {
		d.named = true
		r.report(Message{Kind: MsgEnding, Processes: r.tree.roots()})
	}
}
