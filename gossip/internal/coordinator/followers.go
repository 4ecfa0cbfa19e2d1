package coordinator

import (
	"slices"
	"time"
)

// followers has the streams that other nodes have opened to this node, because they consider it
// their coordinator. This node may not agree yet.
type followers struct {
	// The peer is nil until its Hello arrives. Then the key is its follower.stream.
	byStream map[Stream]*peer
}

// follower is what a peer has told this node as its coordinator. A coordinator is its own
// follower, without a stream.
type follower struct {
	stream      Stream // zero if there is none
	claimsKnown bool   // the list has the current claims of the peer
	hellosDue   int    // requests for its claims that the peer has not answered yet
	hint        string // highlander.Member.Hint; valid while claimsKnown

	// Of the newest stream, even if it has ended.
	generation generation
	feed       feed
	uploaded   bool          // the peer has sent its checkpoints
	named      []Peer        // Message.Peers of its last Hello
	helloAt    time.Duration // when it sent that Hello

	// If the peer's state folder listed no other folder at its start, it was the last node to stop,
	// and this is NodeState.Clock of that folder. Otherwise it is zero.
	stoppedLastAt int64

	synced SyncMark // of the peer's state folder at its start
}

func newFollowers() followers { return followers{byStream: map[Stream]*peer{}} }

func (fs *followers) accept(s Stream) { fs.byStream[s] = nil }

// attach handles a Hello of p on stream s. Detach p from any other stream first.
func (fs *followers) attach(p *peer, s Stream, g generation) {
	f := &p.follower
	if f.stream != s {
		*f = follower{stream: s, generation: g, hint: f.hint, stoppedLastAt: f.stoppedLastAt, synced: f.synced}
	}
	fs.byStream[s] = p
	p.contact.resetCheckTimer()

	// While another Hello is due, the claims in this Hello may be older than the last request.
	f.hellosDue = max(f.hellosDue-1, 0)
	f.claimsKnown = f.hellosDue == 0
}

// attachSelf notes that this node has put its own claims on its list.
func (fs *followers) attachSelf(self *peer) { self.follower.claimsKnown = true }

// detach notes that p no longer follows this node, and so has to send its claims again. It returns
// the stream that p had, or zero.
func (fs *followers) detach(p *peer) Stream {
	s := p.follower.stream
	delete(fs.byStream, s)
	p.follower.stream, p.follower.claimsKnown = 0, false
	p.contact.resetCheckTimer()
	return s
}

// noteClosed handles the end of a stream.
func (fs *followers) noteClosed(s Stream) {
	if p := fs.byStream[s]; p != nil {
		fs.detach(p)
	}
	delete(fs.byStream, s)
}

func (f *follower) isConnected() bool { return f.stream != 0 }

// expectHello notes that the peer has been asked to send its claims again.
func (f *follower) expectHello() {
	f.claimsKnown = false
	f.hellosDue++
}

func (f *follower) setHint(text string) (changed bool) {
	changed = f.hint != text
	f.hint = text
	return changed
}

func (f *follower) noteHello(named []Peer, sentAt time.Duration) { f.named, f.helloAt = named, sentAt }

func (f *follower) hasNamed(p *peer) bool {
	return slices.ContainsFunc(f.named, func(q Peer) bool { return q.Name == p.Name })
}

func (f *follower) noteUploaded() { f.uploaded = true }

func (f *follower) noteStoppedLast(at int64) { f.stoppedLastAt = max(f.stoppedLastAt, at) }

func (f *follower) noteSynced(mark SyncMark) { f.synced = mark }
