package hooks

import (
	"errors"
	"fmt"
	"unicode"
	"unicode/utf8"
)

// The largest sizes of a message and a checkpoint, in bytes. Package highlander repeats the numbers, so that its
// documentation shows them.
const (
	MaxMessageLen    = 128
	MaxCheckpointLen = 2048
)

// ValidateCheckpoint returns an error if data is longer than [MaxCheckpointLen].
func ValidateCheckpoint(data []byte) error {
	if len(data) > MaxCheckpointLen {
		return fmt.Errorf("the checkpoint has %d bytes; at most %d are allowed", len(data), MaxCheckpointLen)
	}
	return nil
}

// ValidateMessage returns an error unless message has 1 to [MaxMessageLen] bytes, and passes [CheckText].
func ValidateMessage(message string) error {
	if message == "" {
		return errors.New("the message is empty")
	}
	if len(message) > MaxMessageLen {
		return fmt.Errorf("the message has %d bytes; at most %d are allowed", len(message), MaxMessageLen)
	}
	if err := CheckText(message); err != nil {
		return fmt.Errorf("message %.60q: %w", message, err)
	}
	return nil
}

// CheckText returns an error for text that servers refuse to store or that
// would break a line of a log or a table.
func CheckText(s string) error {
	if !utf8.ValidString(s) {
		return errors.New("it is not UTF-8")
	}
	for _, r := range s {
		if unicode.IsControl(r) {
			return fmt.Errorf("control character %U is not allowed", r)
		}
	}
	return nil
}
