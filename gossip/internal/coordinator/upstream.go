package coordinator

import (
	"time"

	"highlander/internal/hooks"
)

// upstream is the state of the stream from this node to its coordinator.
type upstream struct {
	stream  Stream   // zero if no stream is open; always zero on the coordinator
	backlog *backlog // the messages that are held back after a stall; nil at all other times

	// These describe the newest stream, even if that stream has ended.
	dialedAt   time.Duration // when the stream was dialed; reset to zero to dial a new coordinator at once
	answered   bool          // the coordinator has sent a message on the stream
	generation generation    // which features the coordinator supports; set by its reply to the first Hello
	servesJobs bool          // the coordinator understands Message.JobRequests; set together with generation
	uploaded   bool          // the coordinator has sent all checkpoints that this node needs
	feed       feed
}

// backlog holds back the coordinator's messages after this node has stalled, for example because its machine
// was paused. The coordinator may have sent a grant and then timed this node out, so that the grant is stale.
// This node therefore waits for any message on the same stream that was sent after the stall. A heartbeat is
// enough. That message shows that the coordinator has kept the stream open, and the backlog is then applied
// (rule Stall).
type backlog struct {
	until    int64  // the end of the stall, in cluster time
	group    string // this node's group before the stall
	messages []Message
}

func (u *upstream) isOpen() bool { return u.stream != 0 }

func (u *upstream) acceptsRecords() bool { return u.isOpen() && u.generation == extended }

// shouldDial reports whether a follower should open a stream now. It redials at once if the coordinator
// answered on the previous stream, and otherwise once per TickEvery.
func (u *upstream) shouldDial(now time.Duration) bool {
	return !u.isOpen() && (u.answered || now-u.dialedAt >= TickEvery)
}

func (u *upstream) resetDialTimer() { u.dialedAt = 0 }

func (u *upstream) open(s Stream, now time.Duration) { *u = upstream{stream: s, dialedAt: now} }

func (u *upstream) noteClosed() { u.stream, u.backlog = 0, nil }

func (u *upstream) noteAnswer() { u.answered = true }

func (u *upstream) noteUploaded() { u.uploaded = true }

// completeHandshake reports whether m is the coordinator's answer to the first Hello on the stream. If so, it
// records which features the coordinator supports.
func (u *upstream) completeHandshake(m Message) bool {
	if len(m.Peers) == 0 || u.generation != unknownGeneration {
		return false
	}
	u.generation, u.servesJobs = generationOf(m), m.ServesJobs
	return true
}

// acceptsRequests reports whether loads and saves can be submitted: the stream is open, and the coordinator
// has said which features it supports.
func (u *upstream) acceptsRequests() bool { return u.isOpen() && u.generation != unknownGeneration }

// messageFor returns the message that carries a request. If the coordinator's release cannot serve the
// request, it returns the name of the missing feature instead.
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

// startBacklog starts to hold back the coordinator's messages after a stall. stallEnd is the cluster time at
// which the stall ended, and group is this node's group before the stall.
func (u *upstream) startBacklog(stallEnd int64, group string) {
	if u.isOpen() && u.backlog == nil {
		u.backlog = &backlog{until: stallEnd, group: group}
	}
}

// addToBacklog appends a message to the backlog. If the message was sent after the stall, it ends the backlog
// and returns it, so that the caller can apply the messages. Otherwise it returns nil.
func (u *upstream) addToBacklog(m Message) *backlog {
	b := u.backlog
	b.messages = append(b.messages, m)
	if m.Clock < b.until {
		return nil
	}
	u.backlog = nil
	return b
}
