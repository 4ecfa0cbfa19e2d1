package highlander

import (
	"context"
	"errors"
	"fmt"
)

// MaxMessageLen is the length of the longest message, in bytes of UTF-8 without control
// characters.
const MaxMessageLen = 128

// MessageSender is an optional interface of a Cluster that passes short messages to the holder
// of an id, such as an operator's request to run a job now.
type MessageSender interface {
	// Send returns when the cluster has accepted the message. The error matches ErrNotHeld if
	// the id has no holder. A message may be lost, as when the holder changes or another message
	// follows at once: check for its effect, and send it again.
	Send(ctx context.Context, id, message string) error
}

// MessageReceiver is an optional interface of a Lease: see MessageSender.
type MessageReceiver interface {
	// Messages returns the messages for this lease, always on the same channel. It buffers a
	// few, drops further ones, and is never closed.
	Messages() <-chan string
}

// ValidateMessage returns an error, in one line, if a message is not valid. Clusters call it
// first in Send.
func ValidateMessage(message string) error {
	if message == "" {
		return errors.New("the message is empty")
	}
	if len(message) > MaxMessageLen {
		return fmt.Errorf("the message has %d bytes; at most %d are allowed", len(message), MaxMessageLen)
	}
	if err := checkText(message); err != nil {
		return fmt.Errorf("message %.60q: %w", message, err)
	}
	return nil
}
