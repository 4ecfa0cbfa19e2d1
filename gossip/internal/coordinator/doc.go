// Package coordinator is the protocol of the embedded cluster. The oldest node is the
// coordinator. Each node tells the coordinator which ids the node has and wants; a free id
// goes to the node that placement prefers, or else to the one that has waited longest.
//
// A Node is a state machine without goroutines, clocks and sockets. Its driver
// reports events to it, calls Ready, and does what Ready returns. docs/design/embedded-protocol.md
// explains the rules.
package coordinator
