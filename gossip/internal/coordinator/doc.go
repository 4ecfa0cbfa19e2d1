// Package coordinator is the protocol of the embedded cluster. The oldest node is the
// coordinator. Each node tells the coordinator which ids the node has and wants; a free id
// goes to the node that placement prefers, or else to the one that has waited longest.
//
// A Node is a state machine without goroutines, clocks and sockets. Its driver
// reports events to it, calls Ready, and does what Ready returns. docs/design/embedded-protocol.md
// explains the rules.
//
// # Parts
//
// The state of a Node is divided into parts. Only the methods of a part change its fields. A part
// does not know the Node and sends nothing: it takes what it needs as arguments, and returns what it
// has decided.
//
// The other nodes:
//
//	members        which nodes are present, on which hosts, and which is the coordinator
//	detector       which peers to check, which are slow, and which have timed out
//	groups         on which side of a netsplit each node has been
//	absences       the missing nodes, and whether this side is the smaller one
//	quorum         whether this node may keep its leases, and how many copies a save needs
//	outsiders      with a quorum, how long grants wait for the nodes outside this side
//
// This node as a holder or standby:
//
//	upstream       its stream to the coordinator
//	ownClaims      the ids that it holds or waits for
//	ownRequests    its loads and saves, until they have a result
//
// This node as the coordinator:
//
//	followers      the streams from the other nodes
//	list           the claims of all nodes, with an entry for each id, and the tokens
//	rebalancer     which leases should move
//	requestQueue   the loads and saves that are not served yet
//	confirmations  the saves that too few nodes have stored
//
// The records:
//
//	table          the Record of each id; a feed replicates it on each stream
//	history        writes leases and their ends into the table
//	folder         writes the table to the state folder
//	resumption     the wait for newer folders after a restart of all nodes
//
// The parts share one peer for each node, so that none of them needs a map of the nodes. They also share
// the entries and claims of the list, which other parts change only through methods such as planMove.
//
// # Routing
//
// The methods of Node, in node*.go, pass events to the parts and act on their decisions.
// [Node.Ready] shows the order of a turn. The steps of a grant and of a save are methods of Node,
// too, because a coordinator is also its own follower: a decision about its own claim or request
// reaches the other parts at once, between two steps.
package coordinator
