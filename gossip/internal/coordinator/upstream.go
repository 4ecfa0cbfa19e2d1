package coordinator

import (
	"time"

	"highlander/internal/hooks"
)

// upstream is the stream from this node to its coordinator.
type upstream struct {
	stream  Stream   // zero if there is none, as on the coordinator itself
	backlog *backlog // nil, except on an open stream right after a stall

	// Of the newest stream, even if it has ended.
	dialedAt   time.Duration // zero if the coordinator has changed since
	answered   bool          // the coordinator has sent a message
	generation generation    // known from the answer to the first Hello
	servesJobs bool          // Message.ServesJobs; valid once generation is known
	uploaded   bool          // the coordinator has sent the checkpoints that a new node needs
	feed       feed
}

// backlog is what the coordinator sent before the end of a stall of this node. The coordinator may
// have timed this node out since, as when its whole machine was paused. So the messages count only
// when a later message arrives on the same stream, if only a heartbeat.
type backlog struct {
	until    int64  // the end of the stall, in cluster time
	group    string // of this node before the stall
	messages []Message
}

func (u *upstream) isOpen() bool { return u.stream != 0 }

func (u *upstream) takesRecords() bool { return u.isOpen() && u.generation == extended }

// shouldDial reports whether a follower should open a stream now. A coordinator that does not
// answer is dialed only once a tick.
func (u *upstream) shouldDial(now time.Duration) bool {
	return !u.isOpen() && (u.answered || now-u.dialedAt >= TickEvery)
}

func (u *upstream) resetDialTimer() { u.dialedAt = 0 }

func (u *upstream) open(s Stream, now time.Duration) { *u = upstream{stream: s, dialedAt: now} }

func (u *upstream) noteClosed() { u.stream, u.backlog = 0, nil }

func (u *upstream) noteAnswer() { u.answered = true }

func (u *upstream) noteUploaded() { u.uploaded = true }

// completeHandshake reports whether m is the answer to the first Hello, and if so notes what the
// coordinator supports.
func (u *upstream) completeHandshake(m Message) bool {
	if len(m.Peers) == 0 || u.generation != unknownGeneration {
		return false
	}
	u.generation, u.servesJobs = generationOf(m), m.ServesJobs
	return true
}

// takesRequests reports whether the stream is open, and the coordinator has said what it supports.
func (u *upstream) takesRequests() bool { return u.isOpen() && u.generation != unknownGeneration }

// messageFor returns the message that carries a request, or the feature that the coordinator lacks.
func (u *upstream) messageFor(r Request) (m Message, missingFeature string) {
	switch {
	case u.generation == basic:
		return Message{}, "checkpoints"
	case r.slot == hooks.MainSlot:
		return Message{Requests: []Request{r}}, ""
	case u.servesJobs:
		return Message{JobRequests: []Request{r}}, ""
	}
	return Message{}, "checkpoints for scheduled jobs"
}

// startBacklog holds back the messages that were sent before a cluster time.
func (u *upstream) startBacklog(until int64, group string) {
	if u.isOpen() && u.backlog == nil {
		u.backlog = &backlog{until: until, group: group}
	}
}

// addToBacklog adds a message to the backlog. If the message was sent after the stall, it ends the
// backlog and returns it. Otherwise it returns nil.
func (u *upstream) addToBacklog(m Message) *backlog {
	b := u.backlog
	b.messages = append(b.messages, m)
	if m.Clock < b.until {
		return nil
	}
	u.backlog = nil
	return b
}
