package coordinator

import (
	"fmt"

	"highlander"
)

// This file routes records between the list, the table and the streams.

// updateRecord makes the record of an id agree with the list, which must be complete.
func (n *Node) updateRecord(id string) {
	n.history.reconcile(id, n.list.holderOf(id), &n.members, n.clock)
}

// updateRecords makes the next page of records agree with the list, which must be complete.
func (n *Node) updateRecords() {
	// A node that knows nothing but its folder may still be looking for its cluster, in which the
	// leases in the folder continue.
	isOnlyRestored := n.folder != nil && n.claims.last == 0 && !n.members.hasFollowers()
	if !isOnlyRestored {
		n.history.reconcilePage(&n.list, &n.members, n.clock)
	}
}

// Forget retires an id that has no holder. Call it only when Holders is ok.
func (n *Node) Forget(id string) error {
	if holder := n.list.holderOf(id); holder != nil {
		return fmt.Errorf("%w by %s", highlander.ErrHeld, holder.peer.Name)
	}
	n.updateRecord(id)
	if err := n.history.forget(id, n.clock); err != nil {
		return err
	}
	n.sendRecords()
	return nil
}

// sendRecords sends the next records on all streams.
func (n *Node) sendRecords() {
	if !n.members.isCoordinator() {
		if n.upstream.takesRecords() {
			n.sendFeed(n.upstream.stream, &n.upstream.feed, max(sendBudget/len(n.members.peers), minSendBudget))
		}
		return
	}

	followers := n.members.replicas()
	for _, p := range followers {
		n.sendFeed(p.follower.stream, &p.follower.feed, max(sendBudget/len(followers), minSendBudget))
	}
}

func (n *Node) sendFeed(s Stream, f *feed, budget int) {
	if records := f.next(n.table, s, budget); len(records) > 0 {
		n.send(s, Message{Records: records})
	}
}

// uploadCheckpoints sends all checkpoints that this node has to a new coordinator, or to a new node.
func (n *Node) uploadCheckpoints(s Stream) {
	for records := range n.table.checkpointBatches {
		n.send(s, Message{Records: records})
	}
	own := n.members.self.follower
	n.send(s, Message{Uploaded: true, Awaited: n.resumption.pending(n.clock.now), StoppedLastAt: own.stoppedLastAt, Synced: new(own.synced)})
}

// receiveRecords merges records that have arrived on a stream.
func (n *Node) receiveRecords(s Stream, records []Record) {
	for _, r := range records {
		n.table.merge(r, s)
		id, _ := parseRecordID(r.ID)
		n.list.noteRecordedToken(id, n.table.topToken(id))
	}
}

// reloadOutdated is called before the records of a follower are merged. A folder that returns after
// the wait may have a newer checkpoint than a holder has loaded. That holder is asked to release its
// lease, so that the next holder loads the newer checkpoint before any save replaces it.
func (n *Node) reloadOutdated(from *peer, m Message) {
	if !n.resumption.isLate(from, m) {
		return
	}
	for _, r := range m.Records {
		id, _ := parseRecordID(r.ID)
		holder, isNewer := n.list.holderOf(id), r.Checkpoint.compare(n.table.get(r.ID).Checkpoint) > 0
		if holder != nil && isNewer && r.Checkpoint.Token < holder.Token { // a higher token is from a netsplit
			n.sendClaim(holder.peer, Claim{Number: holder.Number, Move: true})
		}
	}
}

// Leave returns the last messages of a node that ends: the records that the next coordinator
// lacks. Do not use the node afterwards.
func (n *Node) Leave() []Send {
	if !n.members.isCoordinator() && n.upstream.takesRecords() {
		n.sendFeed(n.upstream.stream, &n.upstream.feed, leaveBudget)
	}
	if followers := n.members.replicas(); n.members.isCoordinator() && len(followers) > 0 {
		n.sendFeed(followers[0].follower.stream, &followers[0].follower.feed, leaveBudget)
	}
	return n.outbox.sends
}
