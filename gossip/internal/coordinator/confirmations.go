package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// confirmRetry is how long the coordinator waits for the standbys to store a save, before it asks all
// followers.
const confirmRetry = 500 * time.Millisecond

// confirmations has the saves that the coordinator has served, until enough nodes have stored them:
// see quorum.areEnoughCopies. A node with a state folder has stored a save when it is on its disk.
type confirmations struct {
	saves map[uint64]*unconfirmedSave // by number
	last  uint64                      // the number of the newest save
}

// unconfirmedSave is a save that too few nodes have stored so far.
type unconfirmedSave struct {
	queuedRequest
	number   uint64 // for Message.Confirm
	recordID string
	askedAt  time.Duration // when followers were last asked to store it
	askedOn  []Stream      // a stream loses nothing, so a follower is only asked again on a new one

	// The holder counts from the start, because it stores the save itself before it reports success.
	storedBy []*peer
}

func newConfirmations() confirmations { return confirmations{saves: map[uint64]*unconfirmedSave{}} }

func (c *confirmations) begin(r queuedRequest, recordID string, now time.Duration) *unconfirmedSave {
	c.last++
	save := &unconfirmedSave{queuedRequest: r, number: c.last, recordID: recordID, askedAt: now, storedBy: []*peer{r.from}}
	c.saves[save.number] = save
	return save
}

// noteStored notes that p has stored a save. It returns the save, or nil if that is no longer waiting.
func (c *confirmations) noteStored(number uint64, p *peer) *unconfirmedSave {
	save := c.saves[number]
	if save != nil {
		save.storedBy = append(save.storedBy, p)
	}
	return save
}

func (c *confirmations) remove(save *unconfirmedSave) { delete(c.saves, save.number) }

// overdue returns the saves that have waited for confirmRetry, the oldest first.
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

// ask returns the replicas among the candidates that still have to be asked, and notes that they are
// asked now.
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
