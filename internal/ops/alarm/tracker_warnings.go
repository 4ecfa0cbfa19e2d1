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

// updateWarnings passes the warnings of the latest cluster report to t.warnings. If this node is not the
// reporter or the cluster does not answer, it resets the timers of the warnings instead.
func (t *tracker) updateWarnings(now time.Time) {
	if t.role != reporter || !t.hasAnswer() {
		t.warnings.resetTimers()
		return
	}

	shown := t.warningsOfIDs(now)
	if t.program.isCluster() {
		shown = t.warningsOfCluster()
	}
	t.warnings.observe(now, shown, func(w warningID) bool { return t.problemOf(w.key).Kind.MayHide(w.group) })
}

// warningsOfCluster returns the warnings about hosts and the cluster. It serves [WatchCluster], whose program
// owns no ids, so the assessment has no other problems.
func (t *tracker) warningsOfCluster() (all []warning) {
	for _, p := range t.assessment.Problems {
		id := warningID{ofCluster, cronline.KeyOf(string(p.Kind), nil)}
		all = append(all, warning{id, idProblem{id: p.Subject, problem: p}})
	}
	return all
}

func (t *tracker) warningsOfIDs(now time.Time) (all []warning) {
	for _, id := range t.assessment.IDs {
		if p, _ := t.assessment.ProblemOf(id.ID); t.isWarningToSend(id, p, now) {
			all = append(all, warning{warningID{p.Kind, keyOf(id)}, idProblem{id: id.ID, node: lastNode(id), problem: p}})
		}
	}
	return all
}

// isWarningToSend reports whether p, the problem of id, is a warning that --notify should get if it lasts.
func (t *tracker) isWarningToSend(id highlander.IDStatus, p problems.Problem, now time.Time) bool {
	switch p.Kind {
	case problems.Paused, problems.Unsteady: // a pause is intentional, and a child that failed is restarted
		return false
	case problems.Interrupted: // an alert about frequent interruptions stays open during this warning, and covers it
		return !t.hasAlert(keyOf(id)) && !awaitsStandbys(id, now)
	case problems.NoStandby:
		// Avoid redundant messages. A missing host gets its own warning, and all jobs of a crontab have the
		// same standbys, so only the warning of the first id is sent. A command with --restart no or --wait
		// is meant to run once, and needs no standby.
		lacksHost := slices.ContainsFunc(t.assessment.Problems, func(p problems.Problem) bool {
			return p.Kind == problems.Unreachable || p.Kind == problems.NoSpareHost
		})
		runsOnce := t.program.NoRestart || t.program.GivesUp
		return !lacksHost && !runsOnce && p.Subject == t.firstID()
	}
	return p.Severity == problems.Warning
}

// firstID returns Program.IDs[0], or for a Go program its first id in the latest cluster report that is not finished.
func (t *tracker) firstID() string {
	i := slices.IndexFunc(t.assessment.IDs, func(id highlander.IDStatus) bool { return id.State != highlander.IDFinished })
	if t.program.isGo() && i >= 0 {
		return t.assessment.IDs[i].ID
	}
	return t.program.IDs[0]
}

// ofWarning returns the message that announces the warnings of n, or their end if they are over.
func (t *tracker) ofWarning(n *warningNotification) Message {
	since := time.Unix(n.Since, 0)
	if !n.isOver {
		m := n.messageAbout(t.warnings.describe(n))
		m.Text, m.IsWarning = "Warning: "+m.Text, true
		return m
	}

	text := fmt.Sprintf("Warning over: %s: %s (from %s)", n.ID, n.Kind, problems.Time(since))
	if n.Count > 1 {
		text += fmt.Sprintf(", and %d more", n.Count-1)
	}
	isAway := func(host string) bool {
		return !slices.ContainsFunc(t.members, func(m highlander.Member) bool { return problems.Host(m.Node) == host })
	}
	if n.Kind == problems.Unreachable && slices.ContainsFunc(strings.Split(n.ID, ", "), isAway) {
		text += "\nThe cluster no longer waits for a host that has not returned."
	}
	return Message{ID: n.ID, Kind: n.Kind, IsRecovery: true, IsWarning: true, Text: text, Failure: highlander.Failure{Since: since}}
}
