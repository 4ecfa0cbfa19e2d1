//go:build linux

package lab

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

// sickCourse is what happened in a sickCase.
type sickCourse struct {
	sickCase
	span     Span      // of the sickness
	began    time.Time // span.From on the wall clock
	record   Record
	statuses []statusSample
	messages []message
}

// statusSample is one result of "highlander status".
type statusSample struct {
	at     time.Duration
	status clusterStatus
	err    error
}

func (s statusSample) String() string {
	if s.err != nil {
		return "fails: " + s.err.Error()
	}
	var problems []string
	for _, p := range s.status.Problems {
		problems = append(problems, fmt.Sprintf("%s: %s: %s", p.Subject, p.Kind, p.Detail))
	}
	return cmp.Or(strings.Join(problems, " | "), "no problem")
}

// message is one call of --notify.
type message struct {
	unixTime            int64
	state, sender, text string
}

func parseMessages(lines string) (messages []message, err error) {
	for line := range strings.Lines(lines) {
		var m message
		if _, err := fmt.Sscanf(line, "%d %s %s %q", &m.unixTime, &m.state, &m.sender, &m.text); err != nil {
			return nil, fmt.Errorf("message %q: %w", line, err)
		}
		messages = append(messages, m)
	}
	return messages, nil
}

// afterGrace is the part of the sickness in which the sound hosts must do the work.
func (c sickCourse) afterGrace() Span { return Span{c.span.From + c.grace(), c.span.Until} }

// children returns the children that ran in a span, in the order of their starts.
func (c sickCourse) children(in Span) []*life {
	children, _ := lives(c.record.Ledger)
	return slices.DeleteFunc(children, func(l *life) bool { return !l.lived(c.record.End).overlaps(in) })
}

// hasFinished reports whether the child did all its work.
func (l *life) hasFinished() bool { return l.stop != 0 && l.term == 0 }

// tickSlack is how late a run may end. A tick does not count if its run, with this slack, would not end before
// the sickness does.
const tickSlack = 2 * time.Second

// ticks returns how many ticks were due in a span, and how many of their runs finished.
func (c sickCourse) ticks(in Span) (finished, due int) {
	if c.work.period == 0 {
		return 0, 0
	}
	hasFinished := map[string]bool{}
	for _, l := range c.children(in) {
		if l.hasFinished() {
			hasFinished[l.start.Note] = true
		}
	}
	from := c.began.Add(in.From - c.span.From)
	until := from.Add(in.length() - c.work.lasts - tickSlack)
	for tick := from.Truncate(c.work.period).Add(c.work.period); tick.Before(until); tick = tick.Add(c.work.period) {
		due++
		if hasFinished[tick.UTC().Format(time.RFC3339)] {
			finished++
		}
	}
	return finished, due
}

// stops returns how many children were stopped or killed in a span.
func (c sickCourse) stops(in Span) (count int) {
	for _, l := range c.children(in) {
		if !l.hasFinished() && in.has(cmp.Or(l.term, l.dead)) {
			count++
		}
	}
	return count
}

// longestPause returns the longest time in a span without a child.
func (c sickCourse) longestPause(in Span) (longest time.Duration) {
	idleSince := in.From
	for _, l := range c.children(in) {
		lived := l.lived(c.record.End)
		longest, idleSince = max(longest, lived.From-idleSince), max(idleSince, lived.Until)
	}
	return max(longest, in.Until-idleSince).Round(100 * time.Millisecond)
}

// route returns the hosts that ran a child in a span, in their order.
func (c sickCourse) route(in Span) (hosts []string) {
	for _, l := range c.children(in) {
		hosts = append(hosts, l.start.Name())
	}
	return slices.Compact(hosts)
}

// namesSickHost reports whether a text contains the name of the sick host as a whole word.
func (c sickCourse) namesSickHost(text string) bool {
	return regexp.MustCompile(`\b` + c.sick + `\b`).MatchString(text)
}

// String returns the figures, and then what status and the messages said.
func (c sickCourse) String() string {
	var b strings.Builder
	figures := func(title string, in Span) {
		fmt.Fprintf(&b, "\n%s %s: ", c.name, title)
		if finished, due := c.ticks(in); due > 0 {
			fmt.Fprintf(&b, "%d of %d ticks, ", finished, due)
		}
		fmt.Fprintf(&b, "longest pause %v, %d stops, ran on %v", c.longestPause(in), c.stops(in), c.route(in))
	}
	figures("overall", c.span)
	fmt.Fprintf(&b, ", %d messages; this machine stalled %d times", len(c.messages), len(c.record.Stalls))
	figures("after "+c.grace().String(), c.afterGrace())

	for _, s := range slices.CompactFunc(slices.Clone(c.statuses), func(a, b statusSample) bool { return a.String() == b.String() }) {
		fmt.Fprintf(&b, "\n%s status from %.0f s: %v", c.name, (s.at - c.span.From).Seconds(), s)
	}
	for _, m := range c.messages {
		fmt.Fprintf(&b, "\n%s message at %d s from %s: %s: %q", c.name, m.unixTime-c.began.Unix(), m.sender, m.state, m.text)
	}
	return b.String()
}

// safetyViolations applies the lab's rules of safety, such as one child at a time and no tick twice.
func (c sickCourse) safetyViolations() (violations []suite.Violation) {
	for _, v := range Check(c.record) {
		if v.Rule.Kind == suite.Safety {
			violations = append(violations, v.Violation)
		}
	}
	var starts []runLine
	for _, l := range c.record.Ledger {
		if l.Entry == Start && l.Note != "" {
			starts = append(starts, runLine{event: "start", tick: l.Note, node: l.Node, token: l.Token})
		}
	}
	return append(violations, checkStarts(starts)...)
}

// target checks one expectation of a sickCase, and returns the ways in which the course violates it.
type target func(sickCourse) []suite.Violation

// soundHostsWork demands that after the grace period, the work runs as if the sick host were dead.
func soundHostsWork(c sickCourse) (violations []suite.Violation) {
	report := func(format string, args ...any) {
		violations = append(violations, RuleSick.Violationf("after %v, %s", c.grace(), fmt.Sprintf(format, args...)))
	}
	in := c.afterGrace()
	if route := c.route(in); slices.Contains(route, c.sick) {
		report("the work ran on %v, although %s is sick", route, c.sick)
	}
	if finished, due := c.ticks(in); finished*100 < due*95 {
		report("%d of %d ticks ran; want 95 %%", finished, due)
	}
	if pause := c.longestPause(in); c.work.period == 0 && (pause > 0 || c.stops(in) > 0) {
		report("the worker was stopped %d times, and paused for up to %v", c.stops(in), pause)
	}
	return violations
}

// workStays demands that the first holder keeps the work, and still starts it after the grace period.
func workStays(c sickCourse) []suite.Violation {
	if route := c.route(c.span); !slices.Equal(route, []string{c.holder}) || len(c.children(c.afterGrace())) == 0 {
		return []suite.Violation{RuleUnmoved.Violationf("the work ran on %v, and after %v on %v; want only %s", route, c.grace(), c.route(c.afterGrace()), c.holder)}
	}
	return nil
}

func pausesAreShort(c sickCourse) []suite.Violation {
	const limit = 25 * time.Second
	if pause := c.longestPause(c.span); pause > limit {
		return []suite.Violation{RuleSick.Violationf("no tick ran for %v; want at most %v", pause, limit)}
	}
	return nil
}

// statusNamesHost demands that status always answers after the grace period, and that at least one answer names
// the sick host. One is enough, because the host may look sound between two faults.
func statusNamesHost(c sickCourse) (violations []suite.Violation) {
	samples := slices.DeleteFunc(slices.Clone(c.statuses), func(s statusSample) bool { return !c.afterGrace().has(s.at) })
	if i := slices.IndexFunc(samples, func(s statusSample) bool { return s.err != nil }); i >= 0 {
		violations = append(violations, RuleNamed.Violationf("after %v, status on a sound host %v", c.grace(), samples[i]))
	}
	if !slices.ContainsFunc(samples, func(s statusSample) bool { return s.err == nil && c.namesSickHost(s.String()) }) {
		violations = append(violations, RuleNamed.Violationf("after %v, no problem in status named %s", c.grace(), c.sick))
	}
	return violations
}

// oneMessageNamesHost demands exactly one message about a problem, which must name the sick host. Recovery
// messages do not count.
func oneMessageNamesHost(c sickCourse) []suite.Violation {
	problems := slices.DeleteFunc(slices.Clone(c.messages), func(m message) bool { return m.state != "problem" })
	if len(problems) != 1 || !c.namesSickHost(problems[0].text) {
		return []suite.Violation{RuleNamed.Violationf("%d messages reported a problem; want one, which names %s", len(problems), c.sick)}
	}
	return nil
}

// soundCourse returns a course that meets all targets: n1 is sick for 100 s, and n2 runs each tick.
func soundCourse() sickCourse {
	const period, length = 2 * time.Second, 100 * time.Second
	c := sickCourse{
		work: workload{period: period}, holder: "n2", sick: "n1",
		span:     Span{0, length},
		began:    time.Unix(0, 0),
		record:   Record{HasQuorum: true, End: length, Processes: []Process{{Node: "n1"}, {Node: "n2"}}},
		statuses: []statusSample{{at: length}},
		messages: []message{{state: "problem", text: "n1 waits"}, {state: "recovered"}},
	}
	c.statuses[0].status.Problems = []statusProblem{{Subject: "n1"}}
	for at := period; at < length; at += period {
		line := Line{At: at, Node: "n2", PID: int(at / period), Token: 1, Note: c.began.Add(at).UTC().Format(time.RFC3339)}
		for _, line.Entry = range []Entry{Start, Stop, Dead} {
			c.record.Ledger = append(c.record.Ledger, line)
		}
	}
	return c
}

func TestSickCourseFindsEachViolation(t *testing.T) {
	const linesPerRun = 3
	dropRuns := func(c *sickCourse, from, until int) {
		c.record.Ledger = slices.Delete(c.record.Ledger, from*linesPerRun, until*linesPerRun)
	}
	check := func(c sickCourse) []suite.Violation {
		return slices.Concat(c.safetyViolations(), soundHostsWork(c), workStays(c), pausesAreShort(c), statusNamesHost(c), oneMessageNamesHost(c))
	}
	if got := check(soundCourse()); len(got) > 0 {
		t.Errorf("a sound course has the violations %q", got)
	}
	for want, spoil := range map[string]func(*sickCourse){
		"started twice":         func(c *sickCourse) { c.record.Ledger[linesPerRun].Note = c.record.Ledger[0].Note },
		"ran beside":            func(c *sickCourse) { c.record.Ledger[1].Entry = Overlap },
		"although n2 is sick":   func(c *sickCourse) { c.sick = "n2" },
		"16 of 18 ticks":        func(c *sickCourse) { dropRuns(c, 40, 42) },
		"want only n3":          func(c *sickCourse) { c.holder = "n3" },
		"no tick ran for 26s":   func(c *sickCourse) { dropRuns(c, 1, 13) },
		"fails: no answer":      func(c *sickCourse) { c.statuses[0].err = errors.New("no answer") },
		"no problem in status":  func(c *sickCourse) { c.statuses[0].status.Problems[0].Subject = "n12" },
		"2 messages reported a": func(c *sickCourse) { c.messages[1].state = "problem" },
	} {
		c := soundCourse()
		spoil(&c)
		if got := check(c); !slices.ContainsFunc(got, func(v suite.Violation) bool { return strings.Contains(v.Text, want) }) {
			t.Errorf("violations %q, want one with %q", got, want)
		}
	}
}
