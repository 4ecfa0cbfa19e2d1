package coordinator

import (
	"math"
	"time"
)

const (
	longAgo = -1000 * time.Hour            // the time of an event that has not happened
	never   = time.Duration(math.MaxInt64) // the time of an event that is not scheduled
)

// clock has the two times of a node. Time-outs use local time, a time.Duration. Messages, records
// and tokens use cluster time, an int64 of nanoseconds since 1970.
type clock struct {
	now    time.Duration // local time, which goes on while the machine is suspended
	offset int64         // cluster time minus local time. It only grows, so the fastest node sets it
}

func (c *clock) advance(now time.Duration) { c.now = now }

// catchUp moves the cluster time forward to a time that another node or a state folder has seen.
func (c *clock) catchUp(clusterTime int64) { c.offset = max(c.offset, clusterTime-int64(c.now)) }

// cluster returns the current cluster time.
func (c clock) cluster() int64 { return c.toCluster(c.now) }

func (c clock) toCluster(local time.Duration) int64 { return c.offset + int64(local) }

func (c clock) toLocal(clusterTime int64) time.Duration { return time.Duration(clusterTime - c.offset) }

// display converts a local time for people. It drops fractions of a second, because the offset
// keeps growing by a little, and a reported time should be stable.
func (c clock) display(local time.Duration) time.Time {
	return time.Unix(0, c.toCluster(local)).Truncate(time.Second)
}
