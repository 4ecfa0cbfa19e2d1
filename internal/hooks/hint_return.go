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

// WithServerReturns adds to a node's hint when its server answered again after the first and the last outage of a
// series. Inspect does that for the hints in its report, unless an outage is known to have been the node's own.
func WithServerReturns(hint string, first, last time.Time) string {
	return joinHints(hint, fmt.Sprintf(serverReturnsKey+"="+serverReturnsFormat, first.UnixMilli(), last.UnixMilli()))
}

// ServerReturnsIn returns the times that [WithServerReturns] has added to a hint, or the Unix epoch.
func ServerReturnsIn(hint string) (first, last time.Time) {
	var from, to int64
	values, _ := url.ParseQuery(hint)                                                // it skips what it cannot parse
	_, _ = fmt.Sscanf(values.Get(serverReturnsKey), serverReturnsFormat, &from, &to) // both stay zero without a value
	return time.UnixMilli(from), time.UnixMilli(to)
}
