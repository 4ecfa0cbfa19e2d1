// Package leasing implements the lease protocol for clusters that share a server, such as PostgreSQL or etcd.
// It needs only a compare-and-swap on single records and a watch that reports changes in order.
//
// Each node renews one record, its session. Each id (the name of a lease) has a record that names the session
// of its holder. Any node may expire a session that it has not seen renewed for one TTL, which frees the ids
// of that session. A node acts only on what its watch reports, never on the reply to a write.
//
// A [Node] is a state machine without goroutines, clocks or I/O. Its driver, package store, passes events to
// it, calls [Node.Ready], and carries out the result. Start reading at Node.Ready and Node.decide. Many
// methods apply a rule and return an [Instant]: the time at which they must run again if no event arrives
// first.
//
// docs/design/server-protocol.md states the rules and explains why they are safe. Comments cite the rules by
// name, as in "rule Expire".
//
// # Terms
//
//   - child: the user's work, which may run only while its node holds the lease.
//   - claim: one call of [Node.Acquire]. It waits for a lease and then holds it.
//   - token: the fencing token of a lease. It grows with each change of holder.
//   - heir: the waiting node that an id's record names as the next holder.
//   - hand-over: the change of an id's holder from one node to another.
//   - live session: a session that is stored and is not marked as ended.
//   - named session: a session that some id's record names as holder or heir.
//   - defunct session: a session that this node knows to be over, even if it is not yet marked as ended. Its
//     process is proved dead, or it is an earlier session of this node.
//   - confirmed write: a write that this node's own watch has reported.
//   - snapshot: a report of all records, with which each watch begins.
//   - turn: a short delay, different on each node, that avoids conflicts when several nodes could make the
//     same write.
//   - pause: a period in which no lease begins, so that holders can restore lost records.
//   - roll call: a pause after the server may have lost writes. It ends early once every node has answered
//     that its records are intact.
//   - probe: a login beside the store's connection, which shows whether new connections reach another primary.
//   - ride out: to keep leases during an outage without confirmed renewals. This is opt-in.
//   - frozen: a process that is alive but does not run, for example because it is suspended.
//   - crowd: a cluster of more than 12 nodes. Its nodes rest, which means that they renew rarely, while they
//     are neither holder nor heir.
//   - sweep: in a crowd, an occasional check of the other sessions, to find those to expire or delete.
//   - announce: to publish something, such as a roll call or a rest, in this node's session.
//   - hint: a text about a node, which the node announces for "highlander status" to show.
//   - proof of death: evidence from the server or the local host that a node's process has ended. With a
//     proof, other nodes expire the node's session without waiting for the TTL.
//   - move: a request that the holder release an id to its heir. It comes from an operator or from placement.
//     A move of the node itself is its change to a new primary.
//   - placement: the policy that ranks the nodes for an id (package placement). It includes spreading, which
//     balances the number of ids per node. A spread id is an id for which spreading is enabled.
//   - round: one pass of spreading over the ids that this node waits for.
//   - rank: how strongly placement prefers a node for an id (placement.Rank). It is based on the node's
//     priority. A node that has just given the id up ranks last, and so does a sick node.
//   - sick: a node that has dropped out twice in a short time, while other nodes stayed connected.
//   - pinned lease: a lease that placement must not move for now.
//   - history: the list, in an id's record, of how the id's last leases ended.
//   - checkpoint: data that the holder of an id saves for later holders.
//   - forgotten id: an id that an operator has retired with "highlander forget", or a program with Forget.
//   - purge: the deletion of a forgotten id's records after a week.
//   - status: the report of [Node.Inspect], as "highlander status" prints it.
//
// # States of a claim
//
//	Acquire
//	   |
//	   v
//	waiting    becomes the heir, or takes a free id (rules Heir and Take)
//	   |
//	   | Ready.Granted (rule Begin)
//	   v
//	holding ---- Ready.Lost ----> stopping
//	   |                             |
//	   | Release                     | Release
//	   v                             |
//	releasing <----------------------+
//	   |
//	   | Ready.Released: the record no longer shows the lease (rule Release)
//	   v
//	 done
//
// # Parts
//
// The state is divided into parts. Any code may read a part's fields, but only the part's methods change
// them, and no part refers to the Node. Each claim, and the idClaims within each idState, count as part of
// the claimTable.
//
//   - ownSession: the key of this node's session, and the content of its renewals
//   - validity: when this node's leases end
//   - pace: how often to renew, and when to retry a write
//   - recovery: when the last outage ended, and how long other nodes may need to reconnect
//   - connection: whether this node alone keeps losing the server, and so is sick
//   - watch: when to restart a silent watch
//   - location: which server this node is on, and its move to a new primary
//   - outage: when this node's requests last failed
//   - prober: this node's last probe, and when the next may begin
//   - absentees: the nodes that may have gone to a new primary
//   - isolation: whether this node may be cut off together with its primary
//   - sessionTable: all known sessions, and totals such as the longest TTL and the size of the cluster
//   - provedDeaths: the other nodes on this host that are proved to be dead
//   - idTable: an idState for each known id, with its checkpoints
//   - purger: when to count an hour of the week for which forgotten ids are kept, and when to delete them
//   - pause: until when no lease may begin, and the current rollCall
//   - claimTable: each claim, from Acquire to the confirmed release
//   - spreading: when to run the next round of spreading
//   - agenda: which ids need a decision, and when
//
// Four more types contain rules but keep no state. Node builds them for a single decision:
//
//   - holding: what to write to take, keep and release an id
//   - contender: when to become the heir of an id, or to take the id
//   - reaper: when to expire and delete other sessions
//   - liveness: which nodes status shows as alive
//
// The methods of Node, in node*.go, route events and set the order in which the parts act.
package leasing
