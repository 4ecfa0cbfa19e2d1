package hooks

import (
	"fmt"
	"net/url"
	"strconv"
)

// HostCount says how close an embedded cluster is to losing its quorum. It is not sent between nodes:
// Inspect adds it to the hints in its report.
type HostCount struct {
	Heard  int // hosts that have a node which is not silent
	Quorum int
}

// AddTo returns a hint, which is a URL query, with the count.
func (c HostCount) AddTo(hint string) string {
	return fmt.Sprintf("%s&hosts=%d&quorum=%d", hint, c.Heard, c.Quorum)
}

// HostCountIn returns the count in a hint, if it has one.
func HostCountIn(hint string) (_ HostCount, found bool) {
	values, _ := url.ParseQuery(hint) // it skips what it cannot parse
	heard, heardErr := strconv.Atoi(values.Get("hosts"))
	quorum, quorumErr := strconv.Atoi(values.Get("quorum"))
	return HostCount{heard, quorum}, heardErr == nil && quorumErr == nil
}
