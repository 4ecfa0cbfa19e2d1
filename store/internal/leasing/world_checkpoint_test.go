package leasing

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	"highlander/internal/hooks"
	"highlander/internal/test/suite"
)

// checkpointChecker checks that a Load returns the last confirmed Save or a later one, and that no Save is
// confirmed after the next holder has loaded older data. The data of each Save is a unique, increasing
// number.
type checkpointChecker struct {
	saves          []save     // by number
	savedIn        []slotOfID // by number
	confirmedSaves int
	confirmed      map[slotOfID]save // the last confirmed save
	loaded         map[slotOfID]save // the token of the latest holder that has loaded, and the number that it got
	calls          map[call]checkpointCall
	stored         map[string]save        // by key, the newest save that the server has had
	topWriter      map[string]uint64      // by key, the highest token that the server has had
	lost           map[slotOfID]lostSaves // the last saves that a holder has replaced, with an excuse
	superseded     map[save]*suite.Excuse // see noteSupersededSave

	// A save descends from the last load of its lease. Its root is the token of the lease that
	// loaded nothing and so began the chain.
	roots      []uint64               // by number
	loadedRoot map[slotOfClaim]uint64 // of the last load
	oldestRoot map[keyOnNode]uint64   // among the saves that a watch has reported
}

type lostSaves struct {
	upTo   save
	excuse *suite.Excuse
}

type slotOfClaim struct {
	claim *claim
	slot  hooks.Slot
}

type keyOnNode struct {
	*process
	key string
}

type slotOfID struct {
	id   string
	slot hooks.Slot
}

// save is ordered by the token of its lease, then by its number.
type save struct {
	token  uint64
	number int
}

func (s save) isBefore(other save) bool {
	return s.token < other.token || s.token == other.token && s.number < other.number
}

type call struct {
	*process
	OperationID
}

type checkpointCall struct {
	claim   *claim
	slot    hooks.Slot
	save    save // zero for a Load
	atLeast save // the last confirmed save when the call began
}

// useCheckpoint has the child of a claim load or save after a while, and then again. Some calls
// give up early. The child goes on after its lease is lost, as one that was frozen does.
func (w *world) useCheckpoint(p *process, c *claim, maySave bool) {
	k := &w.checkpoints
	if k.calls == nil {
		*k = checkpointChecker{saves: []save{{}}, savedIn: []slotOfID{{}}, confirmed: map[slotOfID]save{}, loaded: map[slotOfID]save{}, calls: map[call]checkpointCall{}}
		k.roots, k.loadedRoot, k.oldestRoot = []uint64{0}, map[slotOfClaim]uint64{}, map[keyOnNode]uint64{}
		k.topWriter = map[string]uint64{}
		k.stored, k.lost, k.superseded = map[string]save{}, map[slotOfID]lostSaves{}, map[save]*suite.Excuse{}
	}
	w.input(p, w.upTo(2*time.Second), func() {
		if p.claims.byNumber[c.number] == nil {
			return
		}
		slot := hooks.Slot(w.IntN(int(hooks.NumSlots)))
		started := checkpointCall{claim: c, slot: slot, atLeast: k.confirmed[slotOfID{c.ID, slot}]}
		var op OperationID
		root, hasLoaded := k.loadedRoot[slotOfClaim{c, slot}]
		if knowsRoot := hasLoaded && !k.isLoading(c, slot); maySave && (knowsRoot || !w.losesWrites()) && w.IntN(4) > 0 {
			k.roots = append(k.roots, root)
			started.save = save{c.token, len(k.saves)}
			k.saves = append(k.saves, started.save)
			k.savedIn = append(k.savedIn, slotOfID{c.ID, slot})
			op = p.Save(c.number, slot, []byte(strconv.Itoa(started.save.number)))
		} else {
			op = p.Load(c.number, slot)
		}
		k.calls[call{p, op}] = started
		if w.IntN(5) == 0 {
			w.input(p, w.upTo(10*time.Millisecond), func() {
				p.Abandon(c.number, op)
				delete(k.calls, call{p, op})
			})
		}
		w.useCheckpoint(p, c, true)
	})
}

func (k *checkpointChecker) isLoading(c *claim, slot hooks.Slot) bool {
	for _, pending := range k.calls {
		if pending.claim == c && pending.slot == slot && pending.save == (save{}) {
			return true
		}
	}
	return false
}

func (w *world) completed(p *process, done Completion) {
	k := &w.checkpoints
	started := k.calls[call{p, done.Operation}]
	delete(k.calls, call{p, done.Operation})
	if done.Err != nil {
		return
	}

	if w.losesWrites() {
		w.checkRoot(p, started, done)
	}

	id, token := slotOfID{started.claim.ID, started.slot}, started.claim.token
	loaded := k.loaded[id]
	if started.save == (save{}) {
		number, _ := strconv.Atoi(string(done.Data))
		w.say(p, "loads", number, "of", id)
		if k.topWriter[checkpointKey(started.claim.id.key, started.slot)] < token {
			w.breaks(ruleNoLateSave, id, " is loaded, and a write of an earlier holder can still succeed")
		}
		if number != 0 && k.savedIn[number] != id {
			w.breaks(ruleSlots, id, " has ", number, " of ", k.savedIn[number])
		}
		w.checkNotRevived(id, k.saves[number], started.atLeast)
		if got := k.saves[number]; got.isBefore(started.atLeast) && !w.isPurged(id, started.atLeast) && !w.excusesOlderData(id, p.leases[id.id].token, got, started.atLeast) {
			w.breaks(ruleLastSave, id, " has ", number, " after ", started.atLeast.number)
		}
		if token > loaded.token {
			k.loaded[id] = save{token, number}
		}
		return
	}

	w.say(p, "has saved", started.save.number, "of", id)
	k.confirmedSaves++
	w.noteSupersededSave(id, started.save)
	if got := k.saves[loaded.number]; token < loaded.token && got.isBefore(started.save) && !w.isPurged(id, started.save) && !w.excusesOlderData(id, loaded.token, got, started.save) {
		w.breaks(ruleNoLateSave, id, " has save ", started.save.number, ", which the next holder has not loaded")
	}
	if k.confirmed[id].isBefore(started.save) {
		k.confirmed[id] = started.save
	}
}

// restartEmpty has the server lose all records. A new node connects at once, and the others after
// up to four seconds.
func (w *world) restartEmpty() {
	w.say(nil, "HAS RESTARTED EMPTY")
	for key := range w.records {
		w.noteLoss(key, loss{byServer: true})
	}
	clear(w.records)
	w.undo = nil
	w.primary++
	for _, p := range w.nodes {
		p.watchHangs, p.cut = true, true
		w.after(w.untilCalm(w.upTo(4*time.Second)), func() {
			p.cut = false
			w.listen(p)
		})
	}
	w.boot(fmt.Sprint("n", len(w.nodes), "."), 1)
}

func (w *world) losesWrites() bool { return w.wipe+w.forget+w.restore+w.hand > 0 }

// saveIn returns the save whose data a record has, or the zero value.
func (k *checkpointChecker) saveIn(r Record) save {
	number, _ := strconv.Atoi(string(r.checkpoint.bytes()))
	return k.saves[number]
}

// noteCheckpointWrite is called before p's write r of a checkpoint is stored. It notes if p builds on older data
// than the server has had, without any way of knowing that.
func (w *world) noteCheckpointWrite(p *process, r Record) {
	k := &w.checkpoints
	written, newest := k.saveIn(r), k.stored[r.key]
	k.topWriter[r.key] = max(k.topWriter[r.key], r.checkpoint.Writer)
	if !written.isBefore(newest) {
		k.stored[r.key] = written
		delete(w.losses, r.key)
		return
	}
	if r.checkpoint.Writer <= newest.token {
		return
	}

	id := k.savedIn[newest.number]
	missed := newest
	if confirmed := k.confirmed[id]; written.isBefore(confirmed) {
		missed = confirmed
	}
	if excuse := w.excuseOfFence(p, r.key, missed); excuse != nil {
		k.lost[id] = lostSaves{newest, excuse}
	} else if l, blind := p.leases[id.id], w.blind[id.id]; l != nil && l.token <= blind.token && p.savesSeen[r.key].isBefore(missed) {
		k.lost[id] = lostSaves{newest, blind.excuse} // p has known of neither the lease nor its saves since it took the id
	}
}

// rootOf returns the root of a save, given its data, or zero for no data.
func (k *checkpointChecker) rootOf(data []byte) uint64 {
	number, _ := strconv.Atoi(string(data))
	return k.roots[number]
}

// noteCheckpoint notes a record that the watch reports to p.
func (w *world) noteCheckpoint(p *process, r Record) {
	if !w.losesWrites() || r.checkpoint.Data == "" {
		return
	}
	k, at := &w.checkpoints, keyOnNode{p, r.key}
	if seen := k.saveIn(r); p.savesSeen[r.key].isBefore(seen) {
		p.savesSeen[r.key] = seen
	}
	if root := k.rootOf(r.checkpoint.bytes()); p.HasSession() && (k.oldestRoot[at] == 0 || root < k.oldestRoot[at]) {
		k.oldestRoot[at] = root
	}
}

// checkRoot checks that once a node has seen saved data, its children do not complete a Load or Save in a
// chain that started from nothing later.
func (w *world) checkRoot(p *process, started checkpointCall, done Completion) {
	k, c := &w.checkpoints, started.claim
	root := k.roots[started.save.number]
	if started.save == (save{}) {
		root = cmp.Or(k.rootOf(done.Data), c.token)
		k.loadedRoot[slotOfClaim{c, started.slot}] = root
	}

	if oldest := k.oldestRoot[keyOnNode{p, checkpointKey(c.id.key, started.slot)}]; oldest != 0 && oldest < root && !w.hasExpired(checkpointKey(c.id.key, started.slot), oldest) {
		w.breaks(ruleDataPrevails, p.name, " goes on from ", root, " and has seen ", oldest)
	}
}

// checkStoredCheckpoints checks that the server ends with the oldest chain that a live node has seen.
func (w *world) checkStoredCheckpoints() {
	for at, oldest := range w.checkpoints.oldestRoot {
		if root := w.checkpoints.rootOf(w.records[at.key].checkpoint.bytes()); !at.dead && (root == 0 || root > oldest) && !w.hasExpired(at.key, oldest) {
			w.breaks(ruleDataPrevails, at.key, " descends from ", root, " and ", at.name, " has seen ", oldest)
		}
	}
}
