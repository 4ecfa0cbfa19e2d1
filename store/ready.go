package store

import (
	"context"
	"errors"
	"fmt"

	"highlander/internal/base/safeerr"
)

var errNoWrite = errors.New("the server has not accepted a write from this node yet")

// checkWrite implements [hooks.Node.CheckWrite].
func (c *Cluster) checkWrite(ctx context.Context) error {
	if c.hasWritten() {
		return nil
	}

	var cause error
	if err := c.call(func() {
		c.createLifeFile()
		c.node.Join()
		cause = c.outage.lastErr
	}); err != nil {
		return err
	}
	if cause != nil {
		return fmt.Errorf("%w: %s", errNoWrite, describeRefusal(cause))
	}

	select {
	case <-c.written:
		return nil
	case <-ctx.Done():
		return errNoWrite
	}
}

func (c *Cluster) hasWritten() bool {
	select {
	case <-c.written:
		return true
	default:
		return false
	}
}

// describeRefusal returns an error of the server as a short line without passwords.
func describeRefusal(err error) string {
	return safeerr.Line(safeerr.HidePasswords(err.Error()), maxRefusalLen)
}
