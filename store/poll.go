package store

import (
	"cmp"
	"context"
	"maps"
	"strings"
	"sync"
	"time"

	"highlander/store/internal/leasing"
)

// DefaultPollInterval is how often a Poller reads, unless it is given another interval.
const DefaultPollInterval = 250 * time.Millisecond

// SessionPrefix is the key prefix of session records, which the nodes rewrite to renew their
// leases. There is one session record for each node, and it changes with every renewal. All other
// records change rarely, but there may be many of them.
const SessionPrefix = leasing.SessionPrefix

// Source gives access to a server that can compare and swap records, but cannot notify clients of
// changes. [NewPoller] turns a Source into a [Store]. Read and Write are called concurrently, and
// must return soon after their context is done.
type Source interface {
	// Read returns one consistent snapshot from the primary, never from a replica. digest is the
	// [Snapshot.Digest] of the previous snapshot, or "" if the caller needs all records. See
	// [Snapshot.Records] for what Read may omit if the digest has not changed.
	Read(ctx context.Context, digest string) (Snapshot, error)

	// Write is like [Store.Swap], except that it must write nothing unless the server's current
	// [Snapshot.Server] equals server. Compare the two in the transaction that writes, because
	// behind a connection pooler or a proxy, a fail-over does not close the connection. server is
	// the last Snapshot.Server that [Poller.Watch] has read, or "" before the first read.
	Write(ctx context.Context, server string, records ...Record) error

	// Close is called once, when no other method runs or will be called.
	Close() error
}

// Snapshot is the state of a Source at one moment.
type Snapshot struct {
	// Server identifies the server and the history of its data. It must change whenever the server
	// may have lost confirmed writes, as in a fail-over. It may be "" while the table for the
	// records does not exist yet.
	Server string

	// Digest is a checksum over the keys and revisions of all records whose keys do not begin with
	// [SessionPrefix]. It must not be "". Do not use the highest revision as the digest, because
	// that misses deletes, and transactions that commit late.
	Digest string

	// Records has all records whose keys begin with [SessionPrefix]. It also has all other records,
	// unless Digest equals the digest that was passed to [Source.Read]. Omitting them keeps the
	// size of a read independent of the number of ids while nothing changes.
	Records []Record
}

// Poller is a Store that watches a Source by reading it: once per interval, and at once after
// each of its own writes.
type Poller struct {
	source   Source
	interval time.Duration

	mu      sync.Mutex
	server  string        // Snapshot.Server of the latest report of all records
	written chan struct{} // closed and replaced after each write
}

var _ Store = (*Poller)(nil)

// NewPoller returns a Store that polls source. An interval of zero means DefaultPollInterval;
// keep it at or below a quarter of the TTL.
func NewPoller(source Source, interval time.Duration) *Poller {
	return &Poller{source: source, interval: cmp.Or(interval, DefaultPollInterval), written: make(chan struct{})}
}

// Swap implements Store.
func (p *Poller) Swap(ctx context.Context, records ...Record) error {
	server, _ := p.state()
	err := p.source.Write(ctx, server, records...)

	// After an error, too, the records may have been written.
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.written)
	p.written = make(chan struct{})
	return err
}

// Watch implements Store.
func (p *Poller) Watch(ctx context.Context, tell func(Changes)) error {
	ticker := time.NewTicker(p.interval)
	defer ticker.Stop()

	var known *polledRecords
	for {
		// Take the channel before the read, so that no write falls between the two.
		server, written := p.state()
		snapshot, err := p.source.Read(ctx, known.lastDigest())
		if err != nil {
			return err
		}
		if noteAnswer, ok := ctx.Value(answerKey{}).(func()); ok {
			noteAnswer()
		}

		switch {
		case known == nil:
			known = &polledRecords{sessions: map[string]string{}, others: map[string]string{}}
			known.update(snapshot)
			forgot := p.setServer(snapshot.Server)
			tell(Changes{All: true, Forgot: forgot, Delay: p.interval, Records: snapshot.Records})
		case snapshot.Server != server:
			// The server has changed: read and report everything again.
			known = nil
			continue
		default:
			if changed := known.update(snapshot); len(changed) > 0 {
				tell(Changes{Records: changed})
			}
		}

		select {
		case <-ticker.C:
		case <-written:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Close implements Store.
func (p *Poller) Close() error { return p.source.Close() }

func (p *Poller) state() (server string, written <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.server, p.written
}

// setServer directs writes to a server, and reports whether it replaces another one.
func (p *Poller) setServer(server string) (replaced bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	replaced = p.server != "" && p.server != server
	p.server = server
	return replaced
}

// polledRecords holds the revisions that a Watch has reported, by key.
type polledRecords struct {
	sessions, others map[string]string
	digest           string // of others
}

func (p *polledRecords) lastDigest() string {
	if p == nil {
		return ""
	}
	return p.digest
}

// update takes in a snapshot, and returns the records that were written or deleted since the
// previous one.
func (p *polledRecords) update(snapshot Snapshot) (changed []Record) {
	changed = appendChanges(changed, p.sessions, snapshot.Records, isSession)
	if snapshot.Digest != p.digest {
		changed = appendChanges(changed, p.others, snapshot.Records, func(r Record) bool { return !isSession(r) })
		p.digest = snapshot.Digest
	}
	return changed
}

func isSession(r Record) bool { return strings.HasPrefix(r.Key, SessionPrefix) }

// appendChanges updates the revisions to those of the selected records, and appends the difference.
func appendChanges(changed []Record, revisions map[string]string, records []Record, isSelected func(Record) bool) []Record {
	selected := 0
	for _, r := range records {
		if !isSelected(r) {
			continue
		}
		selected++
		if revisions[r.Key] != r.Revision {
			revisions[r.Key] = r.Revision
			changed = append(changed, r)
		}
	}
	if len(revisions) == selected { // nothing was deleted
		return changed
	}

	deleted := maps.Clone(revisions)
	for _, r := range records {
		delete(deleted, r.Key)
	}
	for key := range deleted {
		delete(revisions, key)
		changed = append(changed, Record{Key: key})
	}
	return changed
}
