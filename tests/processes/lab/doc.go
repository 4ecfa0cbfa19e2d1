// Package lab is a fault lab: it runs real highlander processes in network
// namespaces of their own, joined by a switch in user space, does to them what
// happens to machines and networks, and checks what became of the child.
//
//	node n1 [highlander - guard - child] -- TAP --+
//	node n2 [highlander - guard]         -- TAP --+-- switch (this process)
//	node n3 [highlander - guard]         -- TAP --+
//	node s1 [PostgreSQL, or a member of etcd]     -- TAP --+   if leases are kept on a server
//
// The children write a ledger that no node owns, by the one clock of the one
// machine. Check reads the ledger and the log of faults and says what was
// broken; it knows nothing of how highlander works.
//
// The namespaces have no names and the devices belong to descriptors of this
// process, so nothing of the network survives it.
//
// The files:
//
//	lab, node, process, child, server   the machines, and what runs on them
//	hosts                               several nodes on one machine
//	crowd                               idle nodes, so that standbys rest
//	namespace, network, tcp, names      what connects them
//	runner, faults, starve              draws faults and carries them out
//	overload                            a slow or full server, and the rules for it
//	record, checker, ride, figures      what happened, and what of it was wrong
//
// soak_test.go applies faults of all kinds, also in a crowd, with ride-out, a quorum and shared
// ports, and cron_test.go does so to a scheduled job. In sick_test.go, one fault lasts until the end.
// In the other tests, one thing breaks.
package lab
