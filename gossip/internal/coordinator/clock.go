package coordinator

import (
	"math"
	"time"
)

const (
	longAgo = -1000 * time.Hour            // the time of an event that has not happened
	never   = time.Duration(math.MaxInt64) // the time of an event that is not scheduled
)

// clock keeps a node's two kinds of time. Time-outs use local time, a time.Duration on the node's monotonic
// clock. Messages, records and tokens use cluster time, an int64 of nanoseconds since 1970 that follows the
// clock that is furthest ahead in the cluster.
type clock struct {
	now    time.Duration // local time, which keeps running while the machine is suspended
	offset int64         // cluster time minus local time; it never decreases
}

func (c *clock) advance(now time.Duration) { c.now = now }

// catchUp advances the cluster time to a time read from a message or a state folder, if that time is later.
func (c *clock) catchUp(clusterTime int64) { c.offset = max(c.offset, clusterTime-int64(c.now)) }

// cluster returns the current cluster time.
func (c clock) cluster() int64 { return c.toCluster(c.now) }

func (c clock) toCluster(local time.Duration) int64 { return c.offset + int64(local) }

func (c clock) toLocal(clusterTime int64) time.Duration { return time.Duration(clusterTime - c.offset) }

// display converts a local time to a time.Time for logs and `highlander status`. catchUp keeps raising the
// offset slightly, so the same event would show a slightly later time on each call. Truncating to seconds hides
// that drift.
func (c clock) display(local time.Duration) time.Time {
	return time.Unix(0, c.toCluster(local)).Truncate(time.Second)
}
