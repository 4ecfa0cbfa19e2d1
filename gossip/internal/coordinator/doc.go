// Package coordinator implements the protocol of the embedded cluster. One node is the coordinator, and the
// other nodes follow it. The coordinator is the oldest node; with a quorum, a node counts its age anew when
// it steps back (rules Oldest and Step back). Each node sends the coordinator a claim for every id that it
// holds or waits for. The coordinator grants a free id to the claim that placement prefers or, among equals,
// to the claim that has waited longest. This is not consensus: there are no votes, terms or logs, and a new
// coordinator rebuilds its state from the claims.
//
// A [Node] is a state machine without goroutines, clocks or sockets. Its driver, package gossip or the
// simulation in the tests, reports events to the Node, calls [Node.Ready], and performs the I/O that Ready
// returns.
//
// docs/design/embedded-protocol.md explains the rules. Comments cite them by name, as in "(rule All claims)".
//
// # Terms
//
//	child      the work that only one node may run; an id names it
//	claim      a node's statement that it waits for an id or holds it
//	lease      a claim that has been granted, and so carries a fencing token
//	standby    a node that waits for an id; the node with the lease is the holder
//	move       a holder's release of its lease on request, so that a standby gets the id
//	placement  the rules for which node should hold an id; they choose among standbys, and can cause moves
//	note       a short text that the coordinator forwards to a holder, such as "run the job now"
//	list       the coordinator's copy of all claims; it is complete when no lease can be missing from it
//	stream     the connection between a follower and its coordinator
//	Hello      the first message on a stream, with all claims of the follower; repeated on request
//	check      a separate connection on which a node greets a peer, to find out whether the peer is alive
//	lifeline   with a quorum, a silent connection beside the stream; its end shows that a process has exited
//	side       the nodes that can still reach each other during a netsplit; at other times, all nodes
//	this side  the side that this node is on
//	group      a coordinator and its followers; each side of a netsplit is a group until the sides meet
//	host       the nodes that share a range of ports on one machine, called siblings; or else a single node
//	record     the replicated state of an id: its last lease, its history, and the checkpoint that holders save
//	upload     the transfer of all checkpoints of a node to the other end of a new stream
//	folder     a node's optional state folder, which stores the records on disk
//	round      the background work that a Node does about every 100 ms
//	contact    any sign of life from a peer: a ping, an answer, a greeting or a message
//	patience   how long the other nodes wait for a slow node before they time it out
//
// The nodes discover each other with the memberlist library, which also reports them alive or dead. If a quorum
// is configured, a node keeps its leases only while that many hosts, counting its own, answer its pings or
// checks. Each answer thus extends the leases, and the last contact with a node limits how long they can last.
//
// Local time is a time.Duration on a node's own monotonic clock. Cluster time is an int64 of nanoseconds since
// 1970, which follows the clock that is furthest ahead in the cluster.
//
// What a node may conclude about a peer:
//
//	slow       its machine accepts connections, but its process does not answer
//	late       it has owed the sole coordinator its claims for half a second
//	ended      its process is known to have exited, so its ids are free at once
//	left       it has ended after a clean shutdown
//	missing    it has timed out, and may still run children on the other side of a netsplit
//	gone       it has ended or timed out
//	outsider   some node of this side has timed it out; with a quorum, grants wait for its leases to expire
//
// And about itself:
//
//	starved    it is short of CPU time or file descriptors, and cannot trust its time-outs
//	stalled    it has not run for over a second, and may have been timed out meanwhile
//	sole       with a quorum, it is the coordinator, and no other node can grant ids
//	lapsed     said of the leases of any node that has lost its quorum: their children must stop
//	expired    said of a lapsed lease when its child's time to stop has passed
//
// "The time-out" without a qualifier is [PeerTimeout].
//
// # Parts
//
// The state of a Node is divided into parts. Only the methods of a part change its fields. A part does not
// refer to the Node and does not send messages: it takes what it needs as arguments, and returns its decisions.
//
// The other nodes:
//
//	members        which nodes are present, on which hosts, and in which order they become the coordinator
//	detector       which peers to check, which are slow, and which have timed out
//	groups         which side of a netsplit each node was on
//	absences       the missing nodes, and whether this node is on the smaller side
//	quorum         whether this node may keep its leases, and how many copies a save needs
//	outsiders      with a quorum, whether this node is the sole coordinator, and how long grants wait for absent nodes
//
// This node as a holder or standby:
//
//	upstream       its stream to the coordinator
//	ownClaims      the ids that it holds or waits for
//	ownRequests    its pending loads and saves
//
// This node as the coordinator:
//
//	followers      the streams from the other nodes
//	list           the claims of all nodes, with an entry for each id; it also issues the tokens
//	rebalancer     which leases should move to another node
//	requestQueue   the loads and saves that have not been served yet
//	confirmations  the saves that too few nodes have stored so far
//
// The records:
//
//	table          the Record of each id; a feed replicates the table on each stream
//	history        writes leases and their ends into the table
//	folder         writes the table to the state folder
//	resumption     waits for newer state folders after a restart of all nodes
//
// The parts share one peer value for each node, so that no part needs its own map of the nodes. They also
// share the entries and claims of the list, which other parts change only through methods such as planMove.
//
// # Routing
//
// The methods of Node, in node*.go, pass events to the parts and act on their decisions. Start reading at
// [Node.Ready], which shows the order of the steps, and at decide in node_grants.go.
//
// The steps of a grant and of a save are methods of Node rather than of a part, because the coordinator is also
// its own follower. A decision about its own claim or request is applied by a direct call instead of a message,
// and so changes other parts between two steps.
package coordinator
