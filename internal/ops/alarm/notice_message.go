package alarm

import (
	"cmp"
	"fmt"
	"time"

	"highlander/internal/crontab/cronline"
	"highlander/internal/ops/problems"
)

// A checkpoint has no room for texts, so the message of a notice is made from the latest report.

// ofBeginning returns the first message of a notice. Its problem may be over by now.
func (l *ledger) ofBeginning(n *notice) Message {
	var ids []standstill
	for _, k := range n.Keys {
		if s, found := l.describe(k, n.Kind); found {
			ids = append(ids, s)
		}
	}

	m := n.messageAbout(ids)
	if l.isRelapse(n) {
		m.Text += "\nThis problem has come back, so there is no further message about it for an hour."
	}
	return m
}

// ofReminder returns the message about the errors that the ids of a notice still have.
func (l *ledger) ofReminder(n *notice) Message {
	var ids []standstill
	for _, k := range n.Keys {
		if s, found := l.describe(k, l.problemOf(k).Kind); found {
			ids = append(ids, s)
		}
	}
	return asReminder(n.messageAbout(ids))
}

// ofEnd returns the recovery of a notice. It must not read as an all-clear while other ids fail.
func (l *ledger) ofEnd(n *notice) Message {
	var failing []standstill
	for _, id := range l.assessment.IDs {
		if p, _ := l.assessment.ProblemOf(id.ID); p.Severity == problems.Error {
			failing = append(failing, standstill{id: id.ID})
		}
	}

	m := ofRecovery(&n.incident, l.listed[n.subject()], l.assessment.IDs)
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
// are none. All messages of a notice have the same id, kind and start, so a receiver can match them.
func (n *notice) messageAbout(ids []standstill) Message {
	m, since := n.message, time.Unix(n.Since, 0)
	switch {
	case len(ids) > 0:
		m = ofStandstills(ids)
	case m.Text == "":
		m = ofStandstills([]standstill{{problem: problems.Problem{Kind: n.Kind, Subject: n.ID, Since: since}}})
	}
	m.ID, m.Kind, m.Failure.Since = n.ID, n.Kind, since
	return m
}

// describe returns what the latest report says about an id's problem of some kind. The last failure
// stays with an id, so it can be described after the id has recovered.
func (l *ledger) describe(k key, kind problems.Kind) (_ standstill, found bool) {
	id, p := l.listed[k], l.problemOf(k)
	s := standstill{key: k, id: id.ID, node: lastNode(id), since: p.Since, problem: p}
	if p.Kind == problems.NoHolder && l.isCutOff() {
		return s, false
	}

	f := id.Failure
	if own := l.lastSent; own.ID == id.ID && own.ID != "" && (f == nil || own.Failure.Time.After(f.Time)) {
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
