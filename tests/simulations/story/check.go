package story

import (
	"fmt"
	"time"

	"highlander/internal/test/suite"
)

// Rule is something that must hold in every story.
type Rule struct {
	Kind  suite.Kind
	Name  string
	check func(*checker)
}

const (
	sickRuleName    = "a sick host does not hold up the sound hosts"
	settledRuleName = "once the faults have stopped, the work is done and status is true"
)

// Rules are all the rules. Those of safety come first, and so do their violations.
//
// Every story must be safe, and must settle once its faults have stopped. The fault of a sick host does not stop,
// so such a story has a rule of its own instead. All other rules are exact: they require the waits, the status and
// the messages that the manual states for one fault, and do not apply if [Story.IsTangled] is set.
var Rules = []Rule{
	{suite.Safety, "never two children, and no tick twice", func(c *checker) { onceRule{c}.check() }},
	{suite.Safety, "no confirmed save or pause is lost", func(c *checker) { savesRule{c}.check() }},
	{suite.Safety, "Serve gives up only after too many restarts", func(c *checker) { serveRule{c}.check() }},

	{suite.Waits, "healthy work stops only for a cause", func(c *checker) { causesRule{c}.check() }},
	{suite.Waits, "a tick that could run does run", func(c *checker) { ticksRule{c}.check() }},
	{suite.Waits, "it comes to rest", func(c *checker) { restRule{c}.check() }},
	{suite.Waits, "the records and the waits are right", func(c *checker) { recordsRule{c}.check(); waitsRule{c}.check() }},
	{suite.Waits, "a named crontab is deployed as a whole", func(c *checker) { (&crontabRule{checker: c}).check() }},
	{suite.Waits, "status says whether the work is being done, and why not", func(c *checker) { statusRule{c}.check() }},
	{suite.Waits, "a problem is reported once, and so is its end", func(c *checker) { messagesRule{c}.check() }},
	{suite.Waits, "a release proves itself", func(c *checker) { revisionsRule{c}.check() }},
	{suite.Waits, "children come and go", func(c *checker) { accountRule{c}.check() }},
	{suite.Waits, "a process is ready once it can write", func(c *checker) { readyRule{c}.check() }},
	{suite.Waits, "status says why no process is eligible", func(c *checker) { ineligibleRule{c}.check() }},
	{suite.Waits, sickRuleName, func(c *checker) { sickRule{c}.check() }},
	{suite.Waits, "the wait for a triggered run ends with its outcome", func(c *checker) { triggerRule{c}.check() }},
	{suite.Waits, "OnResult hears each result once", func(c *checker) { resultsRule{c}.check() }},
	{suite.Waits, settledRuleName, func(c *checker) { settledRule{c}.check() }},
}

// Violation is a breach of a rule.
type Violation struct {
	Rule int // its position in Rules, from 1
	ID   string
	At   time.Duration
	Text string
}

func (v Violation) String() string { return v.classified().String() }

// classified returns the violation for [suite.Report].
func (v Violation) classified() suite.Violation {
	rule := Rules[v.Rule-1]
	return suite.Rule{Kind: rule.Kind, Name: rule.Name}.Violationf("%s at %s: %s", v.ID, clock(v.At), v.Text)
}

// appliesTo reports whether the rule should be checked for a journal.
func (r Rule) appliesTo(j *Journal) bool {
	switch {
	case r.Kind == suite.Safety:
		return j.Sickness == nil || !j.Story.Cluster.NoQuorum // without a quorum, both sides of a netsplit run children
	case j.Sickness != nil:
		return r.Name == sickRuleName
	}
	return r.Name == settledRuleName || !j.Story.IsTangled
}

// Check applies the rules to a journal.
func Check(j *Journal) []Violation {
	c := &checker{evidence: newEvidence(j)}
	for i, rule := range Rules {
		if c.rule = i + 1; rule.appliesTo(j) {
			rule.check(c)
		}
	}
	return c.violations
}

// checker collects the violations that the rules find in the evidence. Each rule is a type that embeds
// checker, and has a method check and the helpers that only this rule needs.
type checker struct {
	*evidence
	rule       int // the one that is being applied
	violations []Violation
}

func (c *checker) failf(id string, at time.Duration, format string, args ...any) {
	c.violations = append(c.violations, Violation{Rule: c.rule, ID: id, At: at, Text: fmt.Sprintf(format, args...)})
}

func last[T any](values []T) T { return values[len(values)-1] }
