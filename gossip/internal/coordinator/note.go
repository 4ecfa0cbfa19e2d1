package coordinator

import (
	"errors"
	"fmt"

	"highlander"
)

// Note is a message of highlander.MessageSender on its way to a lease.
type Note struct {
	Claim uint64
	Text  string
	Nonce uint32 // the same if the sender has repeated its request
}

// SendNote passes a message to the holder of an id. Call it only when Holders is ok.
func (n *Node) SendNote(id, text string, nonce uint32) error {
	holder := n.holderOf(id)
	if holder == nil {
		return highlander.ErrNotHeld
	}

	note := Note{Claim: holder.Number, Text: text, Nonce: nonce}
	switch p := holder.peer; {
	case p == n.self:
		n.ready.Notes = append(n.ready.Notes, note)
	case p.generation != extended:
		return fmt.Errorf("%w: the holder %s runs a release without messages", errors.ErrUnsupported, p.Name)
	case p.stream != 0: // else the holder is slow, and the message is lost
		n.send(p.stream, Message{Notes: []Note{note}})
	}
	return nil
}
