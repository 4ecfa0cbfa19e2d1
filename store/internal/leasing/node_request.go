package leasing

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"highlander"
	"highlander/internal/hooks"
	"highlander/internal/placement"
)

// Request is a change to an id's record that an operator asks for: a move, a message, or forgetting the id.
// The driver gets a Request from RequestMove, RequestMessage or RequestForget, and writes its Record. It
// repeats these two steps until Stored is true. RequestMessage and RequestForget also take the Request of the
// previous attempt, or the zero value in the first attempt.
type Request struct {
	Token  uint64 // the token of the id's current lease
	Record Record // the record to write, unless Stored is true
	Stored bool   // the server already stores the change

	replaces message // the message that was in the record when this attempt was prepared
}

func (r Request) isAttempt() bool { return r.Token != 0 }

func (id *idState) request(value idValue) (Request, error) {
	if id.unreadable != nil {
		return Request{}, fmt.Errorf("the record of %q cannot be read: %w", id.name, id.unreadable)
	}
	record := Record{key: id.key, revision: id.revision, id: value}
	return Request{Token: id.Token, Record: record, Stored: value == id.idValue, replaces: id.Message}, nil
}

// RequestMove returns the request that moves an id to the target node, or to the id's heir if target is
// empty. If the id has a holder, the result's Token is set even when the error is not nil.
func (n *Node) RequestMove(name, target string) (Request, error) {
	id := n.ids.find(name)
	if id == nil || isGone(id.holder) {
		return Request{}, fmt.Errorf("move %q: %w", name, highlander.ErrNotHeld)
	}

	// Refuse a new move while no node could take over. Accept a move that is already stored, because it will
	// take effect when the pause or outage ends.
	if err := n.CheckMove(); err != nil && !id.isMovingByOperator() {
		return Request{Token: id.Token}, fmt.Errorf("move %q: %w", name, err)
	}

	value := id.idValue
	value.Move = id.Token
	value.Placed = 0
	if target == "" && isGone(id.heir) {
		return Request{Token: id.Token}, fmt.Errorf("move %q: no other node waits for it", name)
	}
	if target != "" {
		heir, err := n.targetOfMove(id, target)
		if err != nil {
			return Request{Token: id.Token}, fmt.Errorf("move %q: %w", name, err)
		}
		if heir != id.heir {
			value.setHeir(heir.key, "", placement.Rank{})
		}
	}
	return id.request(value)
}

// targetOfMove chooses the session to which an id moves, among the nodes with a name.
//
// The processes of a host share its name, and may run different ids. Only the heir is known to wait for this id.
// So unless the heir has the name, one failed check counts for all of them.
func (n *Node) targetOfMove(id *idState, name string) (*session, error) {
	candidates := slices.DeleteFunc(n.sessions.named(name, id.holder), func(s *session) bool { return !n.liveness().isRenewing(s) })
	if len(candidates) == 0 {
		return nil, fmt.Errorf("there is no other node %q, or it has stopped answering", name)
	}
	if slices.Contains(candidates, id.heir) {
		return id.heir, nil
	}
	for _, s := range candidates {
		for _, check := range hooks.FailedChecksIn(s.Hint) {
			if check.ID == id.name {
				return nil, fmt.Errorf("the eligibility check fails on %s: %s", name, check.Error)
			}
		}
	}
	return slices.MaxFunc(candidates, func(a, b *session) int { return a.Since.Compare(b.Since) }), nil
}

// message is the latest message sent to the holder of an id. It is stored in the id's record, and dropped
// when the holder changes.
type message struct {
	Nonce uint32 `json:"nonce"` // distinguishes two messages with the same text
	Text  string `json:"text"`
}

// CheckMove returns an error if no node could take an id over now.
func (n *Node) CheckMove() error {
	if n.validity.isServerUnreachable(n.now) {
		return errors.New("no node can take over: the server does not answer")
	}
	if pause := n.liveness().reportedPause(); pause.Cause != "" {
		left := max(time.Second, pause.Until.Sub(n.timeOfDay()).Round(time.Second))
		return fmt.Errorf("no node can take over: new leases are paused for up to %v, as %s", left, pause.Cause)
	}
	return nil
}

// RequestMessage returns the request that sends a message to the holder of an id. The caller picks a random
// nonce, and passes the same nonce in each attempt.
func (n *Node) RequestMessage(name, text string, nonce uint32, previous Request) (Request, error) {
	id := n.ids.find(name)
	if id == nil || isGone(id.holder) {
		return Request{}, fmt.Errorf("send to %q: %w", name, highlander.ErrNotHeld)
	}

	// If the record's message has changed since the previous attempt, report success, even if the new message
	// is from another sender. The previous attempt may have been stored and then overwritten by that sender.
	// If senders retried in this case, two of them could keep overwriting each other, and the holder would
	// receive both messages many times.
	if previous.isAttempt() && id.Message != previous.replaces && id.Message.Text != "" {
		return Request{Token: id.Token, Stored: true}, nil
	}

	value := id.idValue
	value.Message = message{Nonce: nonce, Text: text}
	return id.request(value)
}

// RequestForget returns the request that retires an id, so that "highlander status" no longer lists it. The
// records stay until rule Purge deletes them.
func (n *Node) RequestForget(name string, previous Request) (Request, error) {
	id := n.ids.find(name)
	if id == nil {
		return Request{}, fmt.Errorf("forget %q: %w", name, highlander.ErrUnknownID)
	}
	l := n.liveness()
	if l.isAlive(id.holder) {
		return Request{}, fmt.Errorf("forget %q: %w by %s", name, highlander.ErrHeld, id.holder.Node)
	}
	if !id.isListed(l) && !previous.isAttempt() {
		return Request{}, fmt.Errorf("forget %q: %w", name, highlander.ErrUnknownID)
	}

	value := id.idValue
	value.Forgotten = true
	value.History = ""
	value.Failures = 0
	value.Failure = ""
	return id.request(value)
}
