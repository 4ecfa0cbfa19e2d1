package leasing

import (
	"errors"
	"fmt"
	"time"

	"highlander"
	"highlander/internal/placement"
)

// Request is a change of an id's record that an operator asks for. The driver writes it, and asks
// again until it is Stored. Where the answer depends on the previous attempt, it passes that too:
// the zero value at first.
type Request struct {
	Token  uint64 // of the id's current lease
	Record Record // to be written, unless Stored
	Stored bool   // the record has the change already

	replaces message // that the record had
}

func (r Request) isAttempt() bool { return r.Token != 0 }

func (id *idState) request(value idValue) (Request, error) {
	if id.unreadable != nil {
		return Request{}, fmt.Errorf("the record of %q cannot be read: %w", id.name, id.unreadable)
	}
	record := Record{key: id.key, revision: id.revision, id: value}
	return Request{Token: id.Token, Record: record, Stored: value == id.idValue, replaces: id.Message}, nil
}

// RequestMove returns the request that moves an id to the node named to, or to its heir if to
// is empty. The Token is set even with an error, if the id has a holder.
func (n *Node) RequestMove(name, to string) (Request, error) {
	id := n.ids.find(name)
	if id == nil || isGone(id.holder) {
		return Request{}, fmt.Errorf("move %q: %w", name, highlander.ErrNotHeld)
	}

	// A request that is stored already waits for the end of the pause.
	if err := n.CheckMove(); err != nil && !id.isMovingByOperator() {
		return Request{Token: id.Token}, fmt.Errorf("move %q: %w", name, err)
	}

	value := id.idValue
	value.Move = id.Token
	value.Placed = 0
	if to == "" && isGone(id.heir) {
		return Request{Token: id.Token}, fmt.Errorf("move %q: no other node waits for it", name)
	}
	if to != "" {
		heir := n.sessions.latestOf(to, id.holder, n.liveness().isRenewing)
		if heir == nil {
			return Request{Token: id.Token}, fmt.Errorf("move %q: there is no other node %q, or it has stopped answering", name, to)
		}
		if heir != id.heir {
			value.setHeir(heir.key, "", placement.Rank{})
		}
	}
	return id.request(value)
}

// message is the last message for the holder of an id. It is dropped when the holder changes.
type message struct {
	Nonce uint32 `json:"nonce"` // tells it from an earlier message with the same text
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

// RequestMessage returns the request that passes a message to the holder of an id. The nonce is
// random, and the same in each attempt.
func (n *Node) RequestMessage(name, text string, nonce uint32, previous Request) (Request, error) {
	id := n.ids.find(name)
	if id == nil || isGone(id.holder) {
		return Request{}, fmt.Errorf("send to %q: %w", name, highlander.ErrNotHeld)
	}

	// The message was stored, or another one has followed at once. If it were written again, two
	// senders would go on replacing each other's, and the holder would get both many times.
	if previous.isAttempt() && id.Message != previous.replaces && id.Message.Text != "" {
		return Request{Token: id.Token, Stored: true}, nil
	}

	value := id.idValue
	value.Message = message{Nonce: nonce, Text: text}
	return id.request(value)
}

// RequestForget returns the request that retires an id. Its record stays, for the token.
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
