package cronline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"highlander"
	"highlander/internal/base/retry"
)

const (
	replyCheckInterval = 100 * time.Millisecond
	resendInterval     = time.Second
)

var errNoReply = errors.New("the holder has not confirmed the request, which may still take effect")

// IsPermanent reports whether an error of a send would repeat for any later send.
func IsPermanent(err error) bool {
	return errors.Is(err, highlander.ErrClosed) || errors.Is(err, fs.ErrPermission)
}

// SendUntil calls send once in each resendInterval until isDone returns true, or send fails
// permanently. If ctx ends first, the returned error wraps the error of the last send or, if that
// send succeeded, errNoReply.
func SendUntil(ctx context.Context, send func() error, isDone func() bool) error {
	var sentAt time.Time
	var obstacle error
	for {
		if time.Since(sentAt) >= resendInterval {
			sentAt = time.Now()
			switch err := send(); {
			case IsPermanent(err):
				return err
			case ctx.Err() == nil:
				obstacle = err
			}
		}
		if !retry.Sleep(ctx, replyCheckInterval) {
			return fmt.Errorf("%w: %w", context.Cause(ctx), cmp.Or(obstacle, errNoReply))
		}
		if isDone() {
			return nil
		}
	}
}
