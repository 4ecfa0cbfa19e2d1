// Package store keeps the leases of a cluster on any server that can compare and swap
// records. docs/design/server-protocol.md has the lease protocol. Leases are exclusive as long as
// only one primary accepts writes.
package store

import (
	"context"
	"time"
)

// MaxSwap is the largest number of records in a call of Store.Swap: with more, some servers
// take longer than a renewal may.
const MaxSwap = 500

// Store keeps the records of a cluster on a server. Any server will do that can compare
// and swap small records: see docs/design/write-a-store.md, and test the Store with package
// storetest. For a server that cannot notify of changes, implement Source and use NewPoller.
//
// Swap and Watch are called concurrently, Swap several times at once. Each returns
// soon after its ctx is done, even if the server is silent.
type Store interface {
	// Swap compares and writes each record by itself, in one step: if the record
	// that is stored has its Revision, it gets its Value and a new Revision, or is
	// deleted if Value is "". Otherwise it stays as it is, which is no error. What is
	// written survives a crash of the server, and a fail-over where the server can do
	// that.
	//
	// No key comes twice in a call. There are MaxSwap records at most; the first ones are
	// the most urgent.
	//
	// The error is for the log: after an error, each record may have been written, or
	// be written later, and only Watch tells which. After a fail-over, Swap must not
	// write before Watch has begun on the new primary: revisions of the old primary
	// might match there. If this client lacks the right to write, the error should match
	// [io/fs.ErrPermission], so that a report does not blame the server.
	Swap(ctx context.Context, records ...Record) error

	// Watch calls tell with all records (Changes.All is true, even if there are none),
	// then with each change since, whoever made it, in the order of the writes. A
	// change may be left out only if a newer one of the same record follows. If any
	// other change may have been missed, Watch returns at once, even if the client
	// library could go on. It returns nil if nothing is wrong: it is only called again.
	//
	// A Watch may poll. It then reports the difference between two consistent snapshots in
	// one call, reads at once after a Swap of this Store, and sets Changes.Delay.
	//
	// Watch does not call tell twice at once, nor after it has returned. Several
	// Watches may run at once for a moment, when one takes the place of another.
	Watch(ctx context.Context, tell func(Changes)) error

	// Close is called once, when no other method runs or will be called.
	Close() error
}

// Record is what is stored under a key.
type Record struct {
	// Key has 1 to 200 bytes: words of a-z, 0-9 and "-", which begin and end with a
	// letter or a digit, with "/" between them.
	Key string

	// Revision is "" if nothing is stored. A server never gives a key the same
	// revision twice: not after a delete, a crash, a fail-over or a restore.
	Revision string

	// Value is UTF-8 without control characters, of at most 4000 bytes. It is "" if,
	// and only if, the record is not stored, or is to be deleted.
	Value string
}

// Changes is what Watch tells.
type Changes struct {
	// All says that Records are all stored records. It is true the first time that a
	// Watch calls tell, and later only if the store had to read them again.
	All bool

	// Forgot says that the server may have lost its last writes, of which an earlier Watch of
	// this Store may have told, as after a fail-over. It is true only together with All. That
	// a backup was restored, the nodes notice by themselves.
	Forgot bool

	// Delay is how long this Watch may take to notice a write by another node: the poll interval if
	// it polls, otherwise zero. It is ignored unless All is true. Whenever other nodes wait for
	// this node to react to a write, they allow this much extra time.
	Delay time.Duration

	// Records are the records that have changed. A deleted record has neither Revision
	// nor Value.
	Records []Record
}

// TokenFloor is an optional interface of a [Store] whose server may hold fencing tokens outside the
// Store's records, for example in the storage format of an earlier version. It keeps new tokens
// higher than those old tokens.
type TokenFloor interface {
	// TokenFloor returns the highest token that is stored outside the records, or 0 if there is
	// none. Every later lease gets a higher token. TokenFloor is called each time a Watch has
	// reported all records, and must not block.
	TokenFloor() uint64
}

// DeathProver is an optional interface of a Store whose server can prove that a process
// is dead. The leases of that process are then free at once, not after its TTL.
type DeathProver interface {
	// Process returns the name by which the others can await the death of this process, or
	// "" if they cannot prove it yet. It is called each time a Watch has told of all
	// records. Once it is a name, it stays the same. It has at most 200 bytes.
	Process() string

	// AwaitDeath returns nil once it is proved that nothing of a process runs any
	// more, and an error as soon as it cannot be proved. A connection that ends
	// proves nothing by itself: the network may have ended it. AwaitDeath returns soon
	// after ctx is done; a call may begin before the last one has returned.
	AwaitDeath(ctx context.Context, process string) error
}
