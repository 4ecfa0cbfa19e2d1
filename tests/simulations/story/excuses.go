package story

import (
	"slices"
	"time"

	"highlander/internal/test/suite"
)

// This file has all that excuses an event from a rule of safety. The drawn faults lose no writes and freeze no
// process, so nothing excuses a second child or a lost save.
var (
	excuseLostResult = suite.NewExcuse("rerun without a result")
	excuseDaemon     = suite.NewExcuse("daemon of a cut-off holder")
)

// excusesRerun reports whether an attempt that has a result may be repeated, as if it had been interrupted. That is
// so if the next holder has waited for the result in vain.
func (e *evidence) excusesRerun(job Job, previous, next *Run) bool {
	waited := e.cluster.Kind == InMemory || next.From >= previous.To+reportWait
	return excuseLostResult.If(waited && next.From <= e.reportedBy(job, previous.Process, previous.To))
}

// excusesDaemon reports whether an outage may have taken the lease of a run at t, while its daemon was already
// stopping for another cause. An [Expire] is the outage of highlandertest, and lasts until the lease has ended.
func (e *evidence) excusesDaemon(run *Run, t time.Duration) bool {
	return excuseDaemon.If(e.outageOf(run.Process, Span{t, t}) != nil || slices.ContainsFunc(e.Commands, func(command *Command) bool {
		return command.Verb == Expire && command.ID == run.ID && command.contains(t)
	}))
}
