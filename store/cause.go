package store

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"highlander/internal/connect/servererr"
	"highlander/store/internal/leasing"
)

// diagnosis decides why the server does not serve this node. The log, the reports and the frequency of
// probes depend on it.
//
// If the server has stated a cause in an error, such as a lock, the last stated cause applies. Otherwise the
// server counts as slow if it has answered anything while a request was late, and as unreachable if it has
// not. So a server that hangs completely counts as unreachable. Errors and answers older than one TTL are
// ignored.
type diagnosis struct {
	ttl        time.Duration
	answeredAt atomic.Int64 // a leasing.Instant; a Poller sets it too

	// The last error that was not a time-out. Its cause is empty after a refusal such as a wrong password.
	stated   servererr.Cause
	statedAt leasing.Instant // zero if the server has worked since
}

func (d *diagnosis) noteAnswer(now leasing.Instant) { d.answeredAt.Store(int64(now)) }

func (d *diagnosis) noteRecovery() { d.statedAt = 0 }

// cause returns the cause for a request that has been late since the given time.
func (d *diagnosis) cause(lateSince, now leasing.Instant) servererr.Cause {
	oldest := max(0, now.Add(-d.ttl))
	switch {
	case d.statedAt > oldest && d.stated != servererr.Unreachable:
		return d.stated
	case leasing.Instant(d.answeredAt.Load()) > max(oldest, lateSince, d.statedAt):
		return servererr.Slow
	}
	return servererr.Unreachable
}

// explain notes an error of the store, and returns it with its cause as a mark and in its text.
func (d *diagnosis) explain(err error, lateSince, now leasing.Instant) error {
	cause := servererr.CauseOf(err)
	switch {
	case cause == servererr.Slow: // the server's own time-out, which a lock can cause too
		d.noteAnswer(now)
		cause = d.cause(0, now)
	case cause == "" && isTimeout(err):
		cause = d.cause(lateSince, now)
	default:
		if cause == "" && isNetworkError(err) {
			cause = servererr.Unreachable
		}
		d.stated, d.statedAt = cause, now
	}
	return servererr.Mark(explainedError{err, cause}, cause)
}

// isTimeout includes cancellations, because some clients report the end of any context as one.
func isTimeout(err error) bool {
	netErr, ok := errors.AsType[net.Error](err)
	return ok && netErr.Timeout() || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

func isNetworkError(err error) bool {
	_, ok := errors.AsType[net.Error](err)
	return ok || errors.Is(err, io.EOF)
}

// explainedError is an error of the store as an operator reads it.
type explainedError struct {
	error
	cause servererr.Cause
}

var contextTexts = strings.NewReplacer(context.DeadlineExceeded.Error(), "timed out", context.Canceled.Error(), "timed out")

func (e explainedError) Error() string {
	text := contextTexts.Replace(e.error.Error())
	switch {
	case e.cause.IsReachable():
		return "the server is " + string(e.cause) + ": " + text
	case isTimeout(e.error):
		return "the server does not answer: " + text
	}
	return text
}

func (e explainedError) Unwrap() error { return e.error }

// answerKey is the context key of a func(), which a Poller calls after each read. Without it, a server
// that answers polls but does not commit would look silent.
type answerKey struct{}

func (c *Cluster) noteAnswer() { c.diagnosis.noteAnswer(c.now()) }

// lateSince returns since when a renewal is late or requests have failed, or [leasing.Never].
func (c *Cluster) lateSince() leasing.Instant {
	return min(c.node.LateSince(), cmp.Or(c.outage.since, leasing.Never))
}

// explain explains an error of the watch.
func (c *Cluster) explain(err error) error {
	return c.diagnosis.explain(err, c.lateSince(), c.now())
}

// explainWrite explains the error of a Swap, if any. The Swap counts as late for its second half.
func (c *Cluster) explainWrite(err error, startedAt leasing.Instant) error {
	if err == nil {
		return nil
	}
	now := c.now()
	return c.diagnosis.explain(err, min(c.lateSince(), startedAt.Add(now.Sub(startedAt)/2)), now)
}
