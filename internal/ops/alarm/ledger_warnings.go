package alarm

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/internal/ops/problems"
)

// updateWarnings passes the warnings of the latest report on, if this node is in charge.
func (l *ledger) updateWarnings(now time.Time) {
	if l.role != inCharge || !l.hasAnswer() {
		l.warnings.forgetReports()
		return
	}

	shown := l.warningsOfIDs
	if l.program.isCluster() {
		shown = l.warningsOfCluster
	}
	l.warnings.observe(now, shown(), func(w warningID) bool { return l.problemOf(w.key).Kind.Covers(w.group) })
}

// warningsOfCluster returns the warnings that concern no id.
func (l *ledger) warningsOfCluster() (all []warning) {
	for _, p := range l.assessment.Problems {
		id := warningID{ofCluster, cronline.KeyOf(string(p.Kind), nil)}
		all = append(all, warning{id, standstill{id: p.Subject, problem: p}})
	}
	return all
}

func (l *ledger) warningsOfIDs() (all []warning) {
	for _, id := range l.assessment.IDs {
		if p, _ := l.assessment.ProblemOf(id.ID); l.isWorthAMessage(p) {
			all = append(all, warning{warningID{p.Kind, keyOf(id)}, standstill{id: id.ID, node: lastNode(id), problem: p}})
		}
	}
	return all
}

// isWorthAMessage reports whether the problem of an id is a warning that is sent if it lasts.
func (l *ledger) isWorthAMessage(p problems.Problem) bool {
	switch p.Kind {
	case problems.Paused, problems.Unsteady: // an operator has asked for it, or it has passed
		return false
	case problems.NoStandby:
		// A missing host has its own message, and the jobs of a crontab have the same standbys.
		lacksHost := slices.ContainsFunc(l.assessment.Problems, func(p problems.Problem) bool {
			return p.Kind == problems.Unreachable || p.Kind == problems.NoSpareHost
		})
		runsOnce := l.program.NoRestart || l.program.GivesUp
		return !lacksHost && !runsOnce && p.Subject == l.program.IDs[0]
	}
	return p.Severity == problems.Warning
}

// ofWarning returns the message that is due for a notice of warnings.
func (l *ledger) ofWarning(n *warningNotice) Message {
	since := time.Unix(n.Since, 0)
	if !n.isOver {
		m := n.messageAbout(l.warnings.describe(n))
		m.Text, m.IsWarning = "Warning: "+m.Text, true
		return m
	}

	text := fmt.Sprintf("Warning over: %s: %s (from %s)", n.ID, n.Kind, problems.Time(since))
	if n.Count > 1 {
		text += fmt.Sprintf(", and %d more", n.Count-1)
	}
	isAway := func(host string) bool { return !slices.Contains(l.hosts, host) }
	if n.Kind == problems.Unreachable && slices.ContainsFunc(strings.Split(n.ID, ", "), isAway) {
		text += "\nThe cluster no longer waits for a host that has not returned."
	}
	return Message{ID: n.ID, Kind: n.Kind, IsRecovery: true, IsWarning: true, Text: text, Failure: highlander.Failure{Since: since}}
}

// hostsOf returns the host of each member.
func hostsOf(members []highlander.Member) (hosts []string) {
	for _, m := range members {
		hosts = append(hosts, problems.Host(m.Node))
	}
	return hosts
}
