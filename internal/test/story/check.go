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
	{"never two children, and no tick twice", func(c *checker) { onceRule{c}.check() }},
	{"healthy work stops only for a cause", func(c *checker) { causesRule{c}.check() }},
	{"a tick that could run does run", func(c *checker) { ticksRule{c}.check() }},
	{"it comes to rest", func(c *checker) { restRule{c}.check() }},
	{"the records and the waits are right", func(c *checker) { recordsRule{c}.check(); waitsRule{c}.check() }},
	{"a named crontab is deployed as a whole", func(c *checker) { (&crontabRule{checker: c}).check() }},
	{"status says whether the work is being done, and why not", func(c *checker) { statusRule{c}.check() }},
	{"a problem is reported once, and so is its end", func(c *checker) { messagesRule{c}.check() }},
	{"a release proves itself", func(c *checker) { revisionsRule{c}.check() }},
	{"children come and go", func(c *checker) { accountRule{c}.check() }},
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
	c := &checker{evidence: newEvidence(j)}
	for i, rule := range Rules {
		c.rule = i + 1
		rule.check(c)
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

// checkSuccession requires that two consecutive runs of an id do not overlap, and that each new lease
// has a higher token.
func (c *checker) checkSuccession(previous, next *Run) {
	switch {
	case next.From < previous.To:
		c.failf(next.ID, next.From, "it starts on %v while it runs on %v", next.Process, previous.Process)
	case next.Token < previous.Token, next.Token == previous.Token && !next.sharesLease(previous):
		c.failf(next.ID, next.From, "token %d follows token %d", next.Token, previous.Token)
	}
}

func last[T any](values []T) T { return values[len(values)-1] }
