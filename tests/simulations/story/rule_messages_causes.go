package story

import (
	"slices"
	"strings"

	"highlander/cron"
	"highlander/internal/ops/problems"
)

// isOfFault reports whether a message contains the error of a child's [Fault].
func isOfFault(m *Message) bool { return strings.Contains(m.Text, errFault.Error()) }

// tellsOfNewFailure reports whether the call m may be made while an earlier call is still open. That is allowed
// if m is about a failure and the open call is not. It is also allowed if the open call is about an interrupted
// run and m is not.
func (c messagesRule) tellsOfNewFailure(m, open *Message) bool {
	isInterrupted := func(m *Message) bool { return strings.Contains(m.Failure.Error, string(cron.Interrupted)) }
	return m.isOfFailure() && !open.isOfFailure() || open.Kind == problems.RunFailed && isInterrupted(open) && !isInterrupted(m)
}

// checkNoHostIsBlamed requires that no message about interruptions names a host in a story in which all outages
// were outages of the server. It judges an error by its alert, because the text for --notify is built again later,
// perhaps at the end of a further outage.
func (c messagesRule) checkNoHostIsBlamed() {
	isOfOneProcess := func(o *Outage) bool { return o.Only != nil }
	hasDeaths := slices.ContainsFunc(c.Processes, func(p *Process) bool { return p.Killed })
	if !c.cluster.isServer() || len(c.Outages) == 0 || hasDeaths || slices.ContainsFunc(c.Outages, isOfOneProcess) {
		return
	}
	for _, m := range slices.Concat(c.Messages, c.Warnings) {
		// The nodes can tell that the server was at fault only if processes on two hosts saw all the outages.
		sawAll := filter(c.Processes, func(p *Process) bool { return p.From < c.Outages[0].From && p.Stopping > m.At })
		canTell := slices.ContainsFunc(sawAll, func(p *Process) bool { return p.Host != sawAll[0].Host })
		if canTell && isOfInterruptions(m.Kind) && strings.Contains(m.Text, "last on") {
			c.failf(m.ID, m.At, "only the server was away, but the message is %q", m.Text)
		}
	}
}
