package story

import (
	"fmt"
	"time"
)

// Rule is something that must hold in every story.
type Rule struct {
	Name  string
	check func(*checker)
}

// Rules are all the rules.
var Rules = []Rule{
	{"never two children, and no tick twice", (*checker).checkOnce},
	{"healthy work stops only for a cause", (*checker).checkCauses},
	{"a tick that could run does run", (*checker).checkTicks},
	{"it comes to rest", (*checker).checkRest},
	{"the records and the waits are right", func(c *checker) { c.checkRecords(); c.checkWaits() }},
	{"a named crontab is deployed as a whole", (*checker).checkCrontab},
	{"status says whether the work is being done, and why not", (*checker).checkStatus},
	{"a standstill is reported once, and so is its end", (*checker).checkMessages},
	{"a release proves itself", (*checker).checkRevisions},
	{"children come and go", (*checker).checkAccount},
}

// Violation is a breach of a rule.
type Violation struct {
	Rule int // its position in Rules, from 1
	ID   string
	At   time.Duration
	Text string
}

func (v Violation) String() string {
	return fmt.Sprintf("rule %d (%s): %s at %s: %s", v.Rule, Rules[v.Rule-1].Name, v.ID, clock(v.At), v.Text)
}

// Check applies all rules to a journal.
func Check(j *Journal) []Violation {
	c := &checker{Journal: j, cluster: j.Story.Cluster, program: j.Story.Program, runs: map[string][]*Run{}}
	c.children = c.program.children()
	for _, r := range j.Runs {
		c.runs[r.ID] = append(c.runs[r.ID], r)
	}

	for i, rule := range Rules {
		c.rule = i + 1
		rule.check(c)
	}
	return c.violations
}

type checker struct {
	*Journal
	fullSpans []Span // set by checkCrontab
	cluster   Cluster
	program   Program
	children  []Child
	runs      map[string][]*Run // by id

	rule       int // the one that is being applied
	violations []Violation
}

func (c *checker) failf(id string, at time.Duration, format string, args ...any) {
	c.violations = append(c.violations, Violation{Rule: c.rule, ID: id, At: at, Text: fmt.Sprintf(format, args...)})
}

// wasAsked reports whether a command for an id may have taken effect during a span.
func (c *checker) wasAsked(verb Verb, id string, during Span) bool {
	for _, command := range c.Commands {
		if command.Verb == verb && command.ID == id && command.extended(noticeTime).overlaps(during) {
			return true
		}
	}
	return false
}

// attemptsByTick groups the runs of a job. The groups are in the order of their first attempts.
func (c *checker) attemptsByTick(job Job) [][]*Run {
	var groups [][]*Run
	positions := map[time.Duration]int{}
	for _, r := range c.runs[job.ID] {
		i, ok := positions[r.Tick]
		if !ok {
			i = len(groups)
			positions[r.Tick] = i
			groups = append(groups, nil)
		}
		groups[i] = append(groups[i], r)
	}
	return groups
}

func last[T any](values []T) T { return values[len(values)-1] }
