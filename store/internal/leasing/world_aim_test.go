package leasing

import (
	"slices"
	"time"
)

// In an aimed world, most faults come in bursts that follow the protocol's own steps, and hit the nodes that took
// part. The kinds of faults are those of the profile.

// aimedRarity is how much rarer the faults at random times are in an aimed world.
const aimedRarity = 4

// protocolStep is a kind of step that a fault may follow.
type protocolStep int

const (
	stepTake protocolStep = iota
	stepRelease
	stepHeir
	stepExpiry
	stepWatch
	stepRollCall
	stepRest // its start or its end
	stepSave
	stepCompletion // of a save or a load
	numSteps
)

// burst is a series of faults, each of which follows a step.
type burst struct {
	left int // how many more faults it may have

	// The next burst begins at the first step of this kind after nextAt. Otherwise nearly all bursts would begin
	// at the frequent kinds.
	opener protocolStep
	nextAt time.Duration
}

// aimAtWrite is called just before the server stores and reports p's write r.
func (w *world) aimAtWrite(p *process, before, r Record) {
	switch {
	case !w.aimed:
	case r.isID() && r.id.Holder != before.id.Holder && w.ownerOf(before.id.Holder) == p:
		w.strikeWrite(stepRelease, r.key, p, w.ownerOf(r.id.Holder))
	case r.isID() && r.id.Holder != before.id.Holder:
		w.strikeWrite(stepTake, r.key, p, w.ownerOf(before.id.Holder))
	case r.isID() && r.id.Heir != before.id.Heir:
		w.strikeWrite(stepHeir, r.key, p, w.ownerOf(r.id.Holder))
	case r.isSession() && r.session.Ended && !before.session.Ended:
		w.strikeWrite(stepExpiry, r.key, p, w.ownerOf(r.key))
	case r.isCheckpoint():
		w.strikeWrite(stepSave, r.key, p)
	}
}

// aimAtTurn is called after each turn of p.
func (w *world) aimAtTurn(p *process, do Ready) {
	wasResting := p.wasResting
	switch p.wasResting = p.IsResting(); {
	case len(do.Paused) > 0 && p.pause.rollCall != nil:
		w.strike(stepRollCall, "", p)
	case len(do.Granted) > 0:
		w.strike(stepTake, idKey(p.claims.byNumber[do.Granted[0].Claim].ID), p)
	case wasResting != p.IsResting():
		w.strike(stepRest, "", p)
	case len(do.Completed) > 0:
		w.strike(stepCompletion, "", p)
	}
}

// ownerOf returns the process of a session's key, or nil.
func (w *world) ownerOf(session string) *process {
	if i := slices.IndexFunc(w.nodes, func(p *process) bool { return session != "" && p.name == nodeKey(session) }); i >= 0 {
		return w.nodes[i]
	}
	return nil
}

// strikeWrite is strike for a write that is not reported yet. Often only the nodes that took part hear of it.
func (w *world) strikeWrite(step protocolStep, key string, involved ...*process) {
	if !w.strike(step, key, involved...) || w.hang == 0 || w.IntN(2) == 0 {
		return
	}
	for _, p := range w.nodes {
		if !p.dead && slices.Contains(involved, p) == (w.IntN(8) == 0) {
			w.hangs(p)
		}
	}
}

// strike may cause faults soon, mostly on the involved processes, which may be nil. key is the record that the
// step concerns, if any. It reports whether a fault follows.
func (w *world) strike(step protocolStep, key string, involved ...*process) bool {
	if !w.aimed || w.now >= w.calm {
		return false
	}
	count := w.IntN(2)
	if late := w.now - w.burst.nextAt; late >= worldTTL/2 || late >= 0 && step == w.burst.opener {
		w.burst = burst{left: 3 + w.IntN(5), opener: protocolStep(w.IntN(int(numSteps))), nextAt: w.now + w.upTo(worldTTL)}
		count = 1 + w.IntN(3)
	}
	count = min(count, w.burst.left)
	w.burst.left -= count

	within := []time.Duration{2 * maxDelay, watchPause, 2 * time.Second}[w.IntN(3)]
	for range count {
		p := involved[w.IntN(len(involved))]
		if p == nil || w.IntN(4) == 0 {
			p = w.nodes[w.IntN(len(w.nodes))]
		}
		w.after(w.upTo(within), func() {
			if faults := w.faultsOn(p, key); w.now < w.calm && !p.dead {
				faults[w.IntN(len(faults))]()
			}
		})
	}
	return count > 0
}

// faultsOn returns what the profile lets happen to p, and to the record with a key.
func (w *world) faultsOn(p *process, key string) []func() {
	// The edges of the rules are just after the Pause, and just before and after an expiry.
	long := w.untilCalm([]time.Duration{w.upTo(time.Second), w.upTo(2 * worldTTL), p.config.TTL - 2*time.Second + w.upTo(3*time.Second)}[w.IntN(3)])

	faults := []func(){func() { w.changeClaims(p) }}
	add := func(isAllowed bool, fault func()) {
		if isAllowed {
			faults = append(faults, fault)
		}
	}
	add(w.crash > 0, func() { w.crashesFor(p, long) })
	add(w.freeze > 0, func() { w.freezesFor(p, long) })
	add(w.cut > 0, func() { w.cutOffFor(p, long) })
	add(w.hang > 0, func() { w.hangs(p) })
	add(w.renew > 0, func() { w.listen(p) })
	add(w.late > 0, func() { p.writesWaitUntil = w.now + long })
	add(w.late > 0, func() { p.news = max(p.news, w.now+long) })
	add(w.hand > 0 && key != "", func() {
		p.writesWaitUntil = max(p.writesWaitUntil, w.now+w.upTo(watchPause/2)) // the Pause must cover this
		w.changeRecordByHand(key)
	})
	add(w.forget > 0, func() { w.loseWrites(time.Second, loss{byServer: true}) })
	add(w.restore > 0, func() { w.loseWrites(4*time.Second, loss{byServer: true, byRestore: true}) })
	add(w.wipe > 0 && w.IntN(4) == 0, w.restartEmpty)
	add(w.restart > 0, w.restartServer)
	return faults
}

// changeClaims has the children of p return, and p begin or stop waiting for the other ids. It often changes
// them again while the resulting writes are under way.
func (w *world) changeClaims(p *process) {
	w.input(p, 0, func() {
		if w.now >= w.calm {
			return
		}
		for _, id := range w.ids {
			switch state := p.ids.get(idKey(id), p.now); {
			case state.lease != nil:
				w.returns(p, state.lease, 0)
			case len(state.waiting) == 0:
				w.acquire(p, id)
			case w.IntN(2) == 0:
				p.Release(state.waiting[0].number)
			}
		}
		if w.IntN(2) == 0 {
			w.after(w.upTo(4*maxDelay), func() { w.changeClaims(p) })
		}
	})
}
