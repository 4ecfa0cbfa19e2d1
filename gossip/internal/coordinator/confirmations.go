package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// confirmRetry is how long the coordinator waits for the followers that it has chosen to store a save. If too
// few have stored the save by then, the coordinator asks all followers to store it.
const confirmRetry = 500 * time.Millisecond

// confirmations tracks the saves that the coordinator has applied to its table but not yet confirmed to the
// holder, because too few nodes have stored them (rule Enough copies). For a node with a state folder, a save
// counts as stored when the node's write to disk has finished or timed out.
type confirmations struct {
	saves map[uint64]*unconfirmedSave // by number
	last  uint64                      // the number of the newest save
}

// unconfirmedSave is a save that too few nodes have stored so far.
type unconfirmedSave struct {
	queuedRequest
	number   uint64 // identifies the save in Message.Confirm
	recordID string
	askedAt  time.Duration // when followers were last asked to store the save

	// askedOn lists the streams on which a follower has been asked to store the save. Streams are reliable,
	// so a follower is asked again only after it has reconnected.
	askedOn []Stream

	// storedBy lists the nodes that have stored the save. It includes the holder from the start, because the
	// holder stores the save itself before it reports success to its child.
	storedBy []*peer
}

func newConfirmations() confirmations { return confirmations{saves: map[uint64]*unconfirmedSave{}} }

func (c *confirmations) begin(r queuedRequest, recordID string, now time.Duration) *unconfirmedSave {
	c.last++
	save := &unconfirmedSave{queuedRequest: r, number: c.last, recordID: recordID, askedAt: now, storedBy: []*peer{r.from}}
	c.saves[save.number] = save
	return save
}

// noteStored records that p has stored a save. It returns the save, or nil if the save no longer awaits
// confirmation.
func (c *confirmations) noteStored(number uint64, p *peer) *unconfirmedSave {
	save := c.saves[number]
	if save != nil {
		save.storedBy = append(save.storedBy, p)
	}
	return save
}

func (c *confirmations) remove(save *unconfirmedSave) { delete(c.saves, save.number) }

// overdue returns the overdue saves, oldest first. A save is overdue if confirmRetry has passed since the
// coordinator last asked followers to store it.
func (c *confirmations) overdue(now time.Duration) (saves []*unconfirmedSave) {
	for _, save := range c.saves {
		if now-save.askedAt >= confirmRetry {
			saves = append(saves, save)
		}
	}
	slices.SortFunc(saves, func(a, b *unconfirmedSave) int { return cmp.Compare(a.number, b.number) })
	return saves
}

func (c *confirmations) removeAll(from *peer) {
	maps.DeleteFunc(c.saves, func(_ uint64, save *unconfirmedSave) bool { return save.from == from })
}

// ask returns the candidates that the coordinator must now ask to store the save, and adds their streams to
// askedOn. It skips a candidate that cannot accept records, has already stored the save, or has already been
// asked on its current stream.
func (s *unconfirmedSave) ask(candidates []*peer, now time.Duration) (asked []*peer) {
	s.askedAt = now
	for _, p := range candidates {
		if p.isReplica() && !slices.Contains(s.storedBy, p) && !slices.Contains(s.askedOn, p.follower.stream) {
			s.askedOn = append(s.askedOn, p.follower.stream)
			asked = append(asked, p)
		}
	}
	return asked
}

func (s *unconfirmedSave) reply() Reply {
	return Reply{Seq: s.Seq, Claim: s.Claim, Checkpoint: Checkpoint{Token: s.Token, Seq: s.Seq}}
}
