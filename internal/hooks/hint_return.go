package hooks

import (
	"fmt"
	"net/url"
	"time"
)

const (
	serverReturnsKey    = "server_returned"
	serverReturnsFormat = "%d-%d"
)

// WithServerReturns adds two times to a node's hint: when the server answered the node again after the first
// outage of a series, and after the last outage. Inspect adds these times to the hints in its report, unless an
// outage is known to have affected only that node.
func WithServerReturns(hint string, first, last time.Time) string {
	return joinHints(hint, fmt.Sprintf(serverReturnsKey+"="+serverReturnsFormat, first.UnixMilli(), last.UnixMilli()))
}

// ServerReturnsIn returns the times that [WithServerReturns] has added to a hint. Both are the Unix epoch if
// the hint does not contain them.
func ServerReturnsIn(hint string) (first, last time.Time) {
	var from, to int64
	values, _ := url.ParseQuery(hint)                                                // it skips what it cannot parse
	_, _ = fmt.Sscanf(values.Get(serverReturnsKey), serverReturnsFormat, &from, &to) // both stay zero without a value
	return time.UnixMilli(from), time.UnixMilli(to)
}
