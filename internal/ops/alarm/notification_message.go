package alarm

import (
	"cmp"
	"fmt"
	"time"

	"highlander/internal/crontab/cronline"
	"highlander/internal/ops/problems"
)

// The texts of messages are not saved, because a checkpoint is too small for them. The functions in this file
// build each text from the latest cluster report.

// ofFirstCall returns the first message of a notification. The problem may already be over, for example if
// earlier calls failed.
func (t *tracker) ofFirstCall(n *notification) Message {
	var ids []idProblem
	for _, k := range t.withoutSuperseded(n.Keys, n.Kind) {
		if s, found := t.describe(k, n.Kind); found {
			ids = append(ids, s)
		}
	}

	m := n.messageAbout(ids)
	if t.isRelapse(n) {
		m.Text += "\nThis problem has come back, so there is no further message about it for an hour."
	}
	return m
}

// ofUpdate returns the message about the jobs of n that had a failed run after n reported only interrupted
// runs: see isUpdateDue.
func (t *tracker) ofUpdate(n *notification) Message {
	var ids []idProblem
	for _, k := range n.Keys {
		if s, found := t.describe(k, n.Kind); found && !n.unreportedFailure(t.statusByKey[k]).IsZero() {
			ids = append(ids, s)
		}
	}
	return n.messageAbout(ids)
}

// ofReminder returns the daily reminder for a notification, which describes the errors that its ids have now.
func (t *tracker) ofReminder(n *notification) Message {
	var ids []idProblem
	for _, k := range t.withoutSuperseded(n.Keys, n.Kind) {
		if s, found := t.describe(k, t.problemOf(k).Kind); found {
			ids = append(ids, s)
		}
	}
	return asReminder(n.messageAbout(ids))
}

// ofEnd returns the recovery message of a notification. It also lists the program's ids that still have errors,
// so that the reader does not conclude that everything works.
func (t *tracker) ofEnd(n *notification) Message {
	var failing []idProblem
	for _, id := range t.assessment.IDs {
		if p, _ := t.assessment.ProblemOf(id.ID); p.Severity == problems.Error {
			failing = append(failing, idProblem{id: id.ID})
		}
	}

	m := ofRecovery(&n.alert, t.statusByKey[n.subject()], t.assessment.IDs)
	if len(failing) > 0 {
		m.Text += withNames(fmt.Sprintf("\n%d still failing", len(failing)), failing)
	}
	return m
}

func asReminder(m Message) Message {
	m.Text = "Reminder: " + m.Text
	return m
}

// messageAbout returns a message of n that describes ids. If ids is empty, it uses the original text of n, or
// else a minimal text. All messages of a notification get the same id, kind and start time, so that a receiver
// can match them.
func (n *notification) messageAbout(ids []idProblem) Message {
	m, since := n.message, time.Unix(n.Since, 0)
	switch {
	case len(ids) > 0:
		m = ofProblems(ids)
	case m.Text == "":
		m = ofProblems([]idProblem{{problem: problems.Problem{Kind: n.Kind, Subject: n.ID, Since: since}}})
	}
	m.ID, m.Kind, m.Failure.Since = n.ID, n.Kind, since
	return m
}

// describe returns the details of an id's problem from the latest cluster report. If kind is a failure (see
// isFailure), it describes the id's last failure, which the cluster keeps even after a recovery. Otherwise it
// describes the id's current error. found is false if there is nothing to describe.
func (t *tracker) describe(k key, kind problems.Kind) (_ idProblem, found bool) {
	id, p := t.statusByKey[k], t.problemOf(k)
	s := idProblem{key: k, id: id.ID, node: lastNode(id), since: p.Since, problem: p}
	if p.Kind == problems.NoHolder && t.isCutOff() {
		return s, false
	}

	f := id.Failure
	if own, isSent := t.lastSent[id.ID]; isSent && (f == nil || own.Failure.Time.After(f.Time)) {
		f = &own.Failure // this node's latest failure is not in the cluster report yet
	}
	if f == nil || kind != kindOf(*f, kind == problems.Failed) || p.Kind == kind && f.InRow == 0 {
		return s, p.Severity == problems.Error
	}

	s.failure, s.since = f, cmp.Or(f.Since, f.Time)
	if p.Kind != kind {
		s.problem = problems.Problem{
			Kind: kind, Subject: id.ID, Tick: f.Tick, Source: cronline.OriginOf(id.Checkpoint).Source,
			Detail: fmt.Sprintf("at %s on %s: %s", problems.Time(f.Time), problems.Host(f.Node), f.Error),
		}
	}
	// Take the output from f, because p can briefly lack it: that happens when a job's checkpoint already has a
	// new failed run, while id.Failure still describes the previous run.
	s.problem.Output = f.Output
	return s, true
}
