package hooks

import (
	"fmt"
	"net/url"
	"strconv"
	"time"
)

const serverReturnKey = "server_returned"

// WithServerReturn adds to a node's hint when its server last answered again after an outage. Inspect does that for
// the hints in its report, unless the outage is known to have been the node's own.
func WithServerReturn(hint string, at time.Time) string {
	return joinHints(hint, fmt.Sprint(serverReturnKey, "=", at.UnixMilli()))
}

// ServerReturnIn returns the time that [WithServerReturn] has added to a hint, or the Unix epoch.
func ServerReturnIn(hint string) time.Time {
	values, _ := url.ParseQuery(hint)                              // it skips what it cannot parse
	at, _ := strconv.ParseInt(values.Get(serverReturnKey), 10, 64) // zero after an error
	return time.UnixMilli(at)
}
