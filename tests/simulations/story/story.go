package story

import (
	"cmp"
	"time"

	"highlander/internal/hooks"
	"highlander/store"
)

// Story is the input of one simulation.
type Story struct {
	Cluster  Cluster
	Program  Program
	Replicas []Replica     // started in this order, a moment apart
	Events   []Event       // each begins after the one before it has ended
	Quiet    time.Duration // after the last event
	IsAimed  bool          // see DrawAimed

	// IsTangled says that the effects of its events may coincide. The exact rules then do not apply: see [Rules].
	IsTangled bool
}

// Cluster says where the leases are kept.
type Cluster struct {
	Kind Kind
	TTL  time.Duration // on a server; store.DefaultTTL if zero

	RideOut time.Duration // on a server: see store.Options

	// Neighbours adds the nodes of another program to the server, one node for each TTL in the list. The first
	// of these nodes holds that program's id.
	Neighbours []time.Duration

	// CrowdSize is the number of nodes on a server above which standbys rest. Zero leaves the product's
	// default, which no story reaches.
	CrowdSize hooks.CrowdSize

	// Latency delays each write to a server, and each notification; in an embedded cluster, each packet.
	Latency time.Duration

	// An embedded cluster has three machines with shared ports, a quorum of two, and state folders. An
	// idle process on each machine stands for its other programs.
	NoPorts   bool // there are no idle processes, so a, b and c must have one replica each
	NoQuorum  bool // the rules do not allow for this
	NoFolders bool // nor for this

	// DefaultFolders gives the processes the default folder of a Go program, which they create when they need it.
	DefaultFolders bool
}

func (c Cluster) isServer() bool { return c.Kind == Notifying || c.Kind == Polling }

// ttl returns how long the lease of a killed process lasts.
func (c Cluster) ttl() time.Duration {
	if !c.isServer() {
		return 0
	}
	return cmp.Or(c.TTL, store.DefaultTTL)
}

// Kind is an implementation of highlander.Cluster.
type Kind string

// The kinds of cluster.
const (
	Notifying Kind = "notifying"      // package store on a storetest.Server
	Polling   Kind = "polling"        // the same, through a store.Poller
	InMemory  Kind = "highlandertest" // package highlandertest
	Embedded  Kind = "embedded"       // package gossip
)

// Host is the name of a machine. Several replicas may share one.
type Host string

// Version tells the builds of a program apart. They differ only in their faults.
type Version int

// Replica is a supervised copy of the program. When its process gives up, it gets a new one.
type Replica struct {
	Host    Host
	Version Version
}
