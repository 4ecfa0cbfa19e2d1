package coordinator

import (
	"math"
	"time"
)

// longAgo is the time of something that has not happened.
const longAgo = -1000 * time.Hour

const never = time.Duration(math.MaxInt64)

func (n *Node) hearClock(clock int64) { n.offset = max(n.offset, clock-int64(n.now)) }

// localTime converts a time of the cluster into one that compares with Node.now.
func (n *Node) localTime(clock int64) time.Duration { return time.Duration(clock - n.offset) }

// timeOf converts a time that compares with Node.now. It drops fractions of a second, as the cluster's clock
// keeps moving by a little, and the result should not.
func (n *Node) timeOf(at time.Duration) time.Time {
	return time.Unix(0, n.offset+int64(at)).Truncate(time.Second)
}
