package story

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/ops/runwait"
)

const (
	maxReportedViolations = 5

	// How many lines of the journal a report shows around the first violation.
	linesBefore = 40
	linesAfter  = 12
)

// Report describes violations with the story and the part of the journal that led to the first.
func Report(j *Journal, violations []Violation) string {
	var b strings.Builder
	for _, v := range violations[:min(len(violations), maxReportedViolations)] {
		fmt.Fprintln(&b, v)
	}
	return b.String() + j.excerpt(violations[0])
}

// excerpt returns the story and the part of the journal that led to a violation.
func (j *Journal) excerpt(v Violation) string {
	lines := filter(j.lines(), func(l line) bool {
		return v.ID == "" || l.id == "" || l.id == v.ID || j.spreads(l.id) && j.spreads(v.ID) || j.isOfCrontab(l.id) && j.isOfCrontab(v.ID)
	})
	i, _ := slices.BinarySearchFunc(lines, v.At, func(l line, t time.Duration) int { return cmp.Compare(l.at, t) })
	return j.format(lines[max(0, i-linesBefore):min(len(lines), i+linesAfter)])
}

// String returns the story and the whole journal.
func (j *Journal) String() string { return j.format(j.lines()) }

func (j *Journal) format(lines []line) string {
	var b strings.Builder
	s := j.Story
	fmt.Fprintf(&b, "story:\n  %s, replicas %v\n", describe(s.Cluster), s.Replicas)
	for _, w := range s.Program.Workers {
		fmt.Fprintf(&b, "  %s\n", describe(w))
	}
	for _, job := range s.Program.Jobs {
		fmt.Fprintf(&b, "  %s\n", describe(job))
	}
	if crontab := s.Program.Crontab; crontab != nil {
		fmt.Fprintf(&b, "  %s with %s, MaxRuns %d\n", crontabName, describe(crontab.Placement), crontab.MaxRuns)
	}
	if set := s.Program.Set; set != nil {
		fmt.Fprintf(&b, "  the set %s with %s, MaxRuns %d, rows %v\n", crontabName, describe(set.Placement), set.MaxRuns, set.Rows)
	}
	for _, line := range s.Program.lines() {
		fmt.Fprintf(&b, "    %s\n", describe(line))
	}
	for i, span := range j.Events {
		fmt.Fprintf(&b, "  %s to %s: %s\n", clock(span.From), clock(span.To), describe(s.Events[i].Action))
	}

	fmt.Fprintf(&b, "  quiet until %s\njournal:\n", clock(j.Quiet.To))
	for _, l := range lines {
		fmt.Fprintf(&b, "  %10s %-9s %s\n", clock(l.at), l.id, l.text)
	}
	return b.String()
}

func (j *Journal) spreads(id string) bool {
	return slices.ContainsFunc(j.Story.Program.children(), func(c Child) bool { return c.ID == id && c.Placement.Spread })
}

// isOfCrontab reports whether an id of the journal is that of the crontab or of one of its lines.
func (j *Journal) isOfCrontab(id string) bool {
	return id == crontabName || slices.ContainsFunc(j.Story.Program.lines(), func(l Line) bool { return l.ID == id })
}

// line is one moment of a journal. Its id is empty if it concerns all.
type line struct {
	at   time.Duration
	id   string
	text string
}

func (j *Journal) lines() []line {
	var lines []line
	add := func(at time.Duration, id, format string, args ...any) {
		if at != Never {
			lines = append(lines, line{at, id, fmt.Sprintf(format, args...)})
		}
	}

	for i, span := range j.Events {
		add(span.From, "", "%s", describe(j.Story.Events[i].Action))
	}
	for _, o := range j.Outages {
		add(o.To, "", "the outage of %s ends", cmp.Or(o.Only.String(), "the cluster"))
	}
	if j.Sickness != nil {
		for _, cut := range j.Sickness.Cuts {
			add(cut.From, "", "the link of %s is down", j.Sickness.Host)
			add(cut.To, "", "the link of %s is up", j.Sickness.Host)
		}
	}
	for _, t := range j.Tables {
		add(t.From, crontabName, "the table has %v", t.Rows)
	}
	for _, c := range j.Commands {
		add(c.To, c.ID, "%s returns %v", c.Verb, c.Err)
		if c.Until != 0 {
			add(c.Until, c.ID, "the pause of %s is due to end", clock(c.From))
		}
	}
	for _, w := range j.Waits {
		add(w.To, w.ID, "the wait ends: %s, %v", runwait.Describe(w.ID, w.Result), w.Err)
	}
	for _, p := range j.Processes {
		add(p.From, "", "%v starts, version %d", p, p.Version)
		if j.Story.Cluster.isServer() {
			add(p.ProbePassed, "", "%v passes its probe", p)
		}
		for _, unready := range p.Unready {
			add(unready.From, "", "%v is not ready", p)
			add(unready.To, "", "%v is ready", p)
		}
		switch {
		case p.Killed:
			add(p.To, "", "%v is killed", p)
		case p.GaveUpOn != "":
			add(p.Stopping, "", "%v gives up on %s, and is gone at %s", p, p.GaveUpOn, clock(p.To))
		default:
			add(p.Stopping, "", "%v shuts down, and is gone at %s", p, clock(p.To))
		}
	}
	for _, r := range j.Runs {
		tick := ""
		if r.isJob() {
			tick = ", tick " + clock(r.Tick)
		}
		if r.CrontabVersion != 0 {
			tick += fmt.Sprint(", version ", r.CrontabVersion)
		}
		add(r.From, r.ID, "run %d starts on %v, lease since %s%s", r.Number, r.Process, clock(r.LeaseSince), tick)
		add(r.Told, r.ID, "run %d is told: %v", r.Number, r.Cause)
		add(r.To, r.ID, "run %d %s", r.Number, r.Ending)
	}
	for _, m := range j.Messages {
		add(m.At, m.ID, "%v sends %q", m.Process, m.Text)
	}
	for _, m := range slices.Concat(j.Calls, j.Warnings) {
		add(m.At, m.ID, "%v notifies %q", m.Process, m.Text)
	}
	for _, s := range j.Snapshots {
		for _, status := range s.IDs {
			add(s.At, status.ID, "inspect: %s", describeStatus(status))
		}
	}

	slices.SortStableFunc(lines, func(a, b line) int { return cmp.Compare(a.at, b.at) })
	return lines
}

func describeStatus(s highlander.IDStatus) string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s, holder %q, next %q, %d failures", s.State, shortName(s.Holder.Node), shortName(s.Holder.Next), s.Failures)
	for _, end := range s.History {
		fmt.Fprintf(&text, "; %s %s at %s", shortName(end.Node), end.Reason, clock(end.Time.Sub(epoch)))
	}
	if job, err := cron.DecodeStatus(s.Checkpoint); err == nil {
		text.WriteString("; " + describe(job.Counts))
	}
	return text.String()
}

// String returns the start of the name of its node; nothing for nil.
func (p *Process) String() string {
	if p == nil {
		return ""
	}
	return shortName(p.Node)
}

func shortName(node string) string { return node[:min(len(node), strings.IndexByte(node, '#')+5)] }

// clock formats a time of a story in seconds.
func clock(t time.Duration) string {
	if t >= Never {
		return "never"
	}
	return fmt.Sprintf("%.3fs", t.Seconds())
}

// describe formats a struct with its type, and without its zero fields.
func describe(value any) string {
	v := reflect.Indirect(reflect.ValueOf(value))
	if v.Kind() != reflect.Struct {
		return fmt.Sprint(value)
	}

	var fields []string
	for field, value := range v.Fields() {
		switch {
		case value.IsZero():
		case reflect.Indirect(value).Kind() == reflect.Struct:
			fields = append(fields, describe(value.Interface()))
		default:
			fields = append(fields, fmt.Sprintf("%s:%v", field.Name, value))
		}
	}
	return v.Type().Name() + "{" + strings.Join(fields, " ") + "}"
}
