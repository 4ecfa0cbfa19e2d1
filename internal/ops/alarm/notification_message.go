package alarm

import (
	"cmp"
	"fmt"
	"time"

	"highlander/internal/crontab/cronline"
	"highlander/internal/ops/problems"
)

// A checkpoint has no room for texts, so the message of a notification is made from the latest report.

// ofFirstCall returns the first message of a notification. Its problem may be over by now.
func (t *tracker) ofFirstCall(n *notification) Message {
	var ids []idProblem
	for _, k := range n.Keys {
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

// ofReminder returns the message about the errors that the ids of a notification still have.
func (t *tracker) ofReminder(n *notification) Message {
	var ids []idProblem
	for _, k := range n.Keys {
		if s, found := t.describe(k, t.problemOf(k).Kind); found {
			ids = append(ids, s)
		}
	}
	return asReminder(n.messageAbout(ids))
}

// ofEnd returns the recovery of a notification. It must not read as an all-clear while other ids fail.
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

// messageAbout returns a message that describes some ids, or repeats an earlier description if there
// are none. All messages of a notification have the same id, kind and start, so a receiver can match them.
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

// describe returns what the latest report says about an id's problem of some kind. The last failure
// stays with an id, so it can be described after the id has recovered.
func (t *tracker) describe(k key, kind problems.Kind) (_ idProblem, found bool) {
	id, p := t.statusByKey[k], t.problemOf(k)
	s := idProblem{key: k, id: id.ID, node: lastNode(id), since: p.Since, problem: p}
	if p.Kind == problems.NoHolder && t.isCutOff() {
		return s, false
	}

	f := id.Failure
	if own := t.lastSent; own.ID == id.ID && own.ID != "" && (f == nil || own.Failure.Time.After(f.Time)) {
		f = &own.Failure // the report is a moment behind
	}
	if f == nil || kind != kindOf(*f, kind == problems.Failed) || p.Kind == kind && f.InRow == 0 {
		return s, p.Severity == problems.Error
	}

	s.failure, s.since = f, cmp.Or(f.Since, f.Time)
	if p.Kind != kind {
		s.problem = problems.Problem{
			Kind: kind, Subject: id.ID, Source: cronline.OriginOf(id.Checkpoint).Source,
			Detail: fmt.Sprintf("at %s on %s: %s", problems.Time(f.Time), problems.Host(f.Node), f.Error),
		}
	}
	s.problem.Output = f.Output // the problem has none if the job has saved a further failed run this moment
	return s, true
}
