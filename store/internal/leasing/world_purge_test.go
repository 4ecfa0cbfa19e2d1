package leasing

import (
	"maps"
	"slices"
	"time"
)

// worldRetention is the week of a world in which ids are retired.
const worldRetention = 4 * worldTTL

var keyOfPurge = idKey(purgeID)

// purgeChecker checks that only the records of ids that were forgotten a week ago are deleted, and that their data
// does not replace later data.
type purgeChecker struct {
	retired     map[string]bool              // the ids that no node is to want
	forgottenAt map[forgetting]time.Duration // when the server first stored it
	marked      map[string]uint64            // by the key of a checkpoint, the highest Writer that was marked
	deleted     map[string]uint64            // likewise, that was deleted
	deletedIDs  int
}

// forgetting is the key of an id, and the token with which it was forgotten.
type forgetting struct {
	key   string
	token uint64
}

func newPurgeChecker() purgeChecker {
	return purgeChecker{retired: map[string]bool{}, forgottenAt: map[forgetting]time.Duration{}, marked: map[string]uint64{}, deleted: map[string]uint64{}}
}

func (w *world) retention() time.Duration {
	if w.retire == 0 {
		return 0
	}
	return worldRetention
}

// retireID has all nodes give an id up and forget it. The id returns before, during or after its purge.
func (w *world) retireID() {
	id := w.ids[w.IntN(len(w.ids))]
	if w.purges.retired[id] {
		return
	}
	w.say(nil, "RETIRES", id)
	w.purges.retired[id] = true
	for _, p := range w.nodes {
		w.input(p, 0, func() { w.giveUp(p, id) })
		w.input(p, w.upTo(worldTTL), func() {
			if request, err := p.RequestForget(id, Request{}); err == nil && !request.Stored {
				w.send(p, request.Record)
			}
		})
	}
	w.after(w.upTo(5*worldRetention/2), func() { w.recall(id) })
}

func (w *world) giveUp(p *process, id string) {
	for _, number := range slices.Sorted(maps.Keys(p.claims.byNumber)) {
		switch c := p.claims.byNumber[number]; {
		case c.ID != id || w.now >= w.calm:
		case slices.Contains(c.id.waiting, c):
			p.Release(number)
		case w.now+c.StopWithin < w.calm:
			w.returns(p, c, w.upTo(c.StopWithin))
		}
	}
}

// recall has one node want a retired id at once, and lets the others follow.
func (w *world) recall(id string) {
	if !w.purges.retired[id] || w.now >= w.calm {
		return
	}
	w.say(nil, "WANTS", id, "AGAIN")
	w.purges.retired[id] = false
	if len(w.nodes) > 0 {
		p := w.nodes[w.IntN(len(w.nodes))]
		w.input(p, 0, func() { w.acquire(p, id) })
	}
}

// sleeps suspends the machine of p, whose connection does not survive that.
func (w *world) sleeps(p *process) {
	w.hangs(p)
	w.freezesFor(p, w.untilCalm(w.upTo(2*worldRetention)))
}

// notePurgeWrite is called before p's write r replaces the record before.
func (w *world) notePurgeWrite(p *process, before, r Record) {
	k := &w.purges
	keyOfID, _ := parseCheckpointKey(r.key)
	switch {
	case r.isSession():
	case r.isEmpty() && r.isID():
		k.deletedIDs++
		w.checkKeptAWeek(p, r.key, before.id.Token)
	case r.isEmpty():
		k.deleted[r.key] = max(k.deleted[r.key], before.checkpoint.Writer)

		// The id may have returned since p decided. It counts as having returned after the deletion.
		w.checkKeptAWeek(p, keyOfID, max(before.checkpoint.Writer, w.lastForgotten(keyOfID)))
		if w.aimed && w.IntN(2) == 0 {
			w.recall(keyOfID[len(idPrefix):])
		}
	case r.id.Forgotten && k.forgottenAt[forgetting{r.key, r.id.Token}] == 0:
		k.forgottenAt[forgetting{r.key, r.id.Token}] = w.now
	case r.checkpoint.Data != "" && !w.losesWrites() && w.records[keyOfID].revision == "":
		w.breaks(ruleStaysPurged, p.name, " writes ", r.key, " back")
	case r.checkpoint.isExpiring():
		k.marked[r.key] = max(k.marked[r.key], r.checkpoint.Writer)
	}
}

// lastForgotten returns the highest token with which an id was forgotten long enough ago to be deleted, or zero.
func (w *world) lastForgotten(key string) (token uint64) {
	for f := range w.purges.forgottenAt {
		if f.key == key && w.isAWeekAgo(f) {
			token = max(token, f.token)
		}
	}
	return token
}

func (w *world) isAWeekAgo(f forgetting) bool {
	at := w.purges.forgottenAt[f]
	return at != 0 && w.now-at >= worldRetention*99/100 // a clock may run fast
}

func (w *world) checkKeptAWeek(p *process, key string, token uint64) {
	if !w.isAWeekAgo(forgetting{key, token}) {
		w.breaks(ruleKeptAWeek, p.name, " deletes a record of ", key, " with token ", token)
	}
}

// isPurged reports whether a save has been deleted.
func (w *world) isPurged(id slotOfID, s save) bool {
	return s.token <= w.purges.deleted[checkpointKey(idKey(id.id), id.slot)]
}

// hasExpired reports whether the chain of saves with a root has been marked, so that no node needs to restore it.
func (w *world) hasExpired(key string, root uint64) bool { return root <= w.purges.marked[key] }

// checkNotRevived checks that a Load has not got purged data in place of a later confirmed save, unless the server
// has lost that save and no node could restore it.
func (w *world) checkNotRevived(id slotOfID, got, want save) {
	k := &w.checkpoints
	if got.number != 0 && w.isPurged(id, got) && !w.isPurged(id, want) && k.lost[id].upTo.isBefore(want) && k.superseded[want] == nil {
		w.breaks(ruleStaysPurged, id, " has ", got.number, " after ", want.number)
	}
}
