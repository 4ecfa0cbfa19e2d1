package problems

import (
	"fmt"
	"slices"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/internal/crontab/engine"
)

// failedChecks has, by id, the responding nodes whose eligibility check fails.
type failedChecks map[string]failingNodes

// failingNodes are the nodes that are not eligible for one id.
type failingNodes struct {
	nodes     []string
	err       string // of the first node
	errsMatch bool   // all nodes have that error
}

func failedChecksIn(members []member) failedChecks {
	checks := failedChecks{}
	for _, m := range members {
		if !m.SilentSince.IsZero() {
			continue
		}
		for _, check := range m.hint.FailedChecks {
			failing, found := checks[check.ID]
			if !found {
				failing = failingNodes{err: check.Error, errsMatch: true}
			}
			failing.nodes = append(failing.nodes, m.Node)
			failing.errsMatch = failing.errsMatch && check.Error == failing.err
			checks[check.ID] = failing
		}
	}
	return checks
}

func (c failedChecks) has(id string) bool { return len(c[id].nodes) > 0 }

func (f failingNodes) String() string {
	if !f.errsMatch {
		return fmt.Sprintf("the eligibility check fails on %s; on %s: %s", listHosts(f.nodes), Host(f.nodes[0]), f.err)
	}
	return fmt.Sprintf("the eligibility check fails on %s: %s", listHosts(f.nodes), f.err)
}

// WhyIneligible says on which responding members the eligibility check of an id fails, and with what error. It
// returns "" if there is no such member.
func WhyIneligible(members []highlander.Member, id string) string {
	if checks := failedChecksIn(membersOf(members)); checks.has(id) {
		return checks[id].String()
	}
	return ""
}

// failsOnHolder reports whether the holder of an id fails its eligibility check. A holder publishes a failed
// check only if the id is a crontab, while it has not handed that crontab over. The result is false
// for a paused crontab, which would not start runs anyway.
func (c failedChecks) failsOnHolder(id highlander.IDStatus) bool {
	return id.Holder.Node != "" && slices.Contains(c[id.ID].nodes, id.Holder.Node) && !cronline.IsPaused(id.Checkpoint)
}

// holderProblem returns the problem of a crontab whose holder fails the check, or the zero value.
func (c failedChecks) holderProblem(id highlander.IDStatus) Problem {
	if !c.failsOnHolder(id) || !engine.IsCrontab(id.Checkpoint) {
		return Problem{}
	}
	waits := "has no standby"
	if id.Holder.Next != "" {
		waits = "is to hand over"
	}
	return Problem{Kind: Stuck, Detail: fmt.Sprintf("on %s, which starts no runs and %s, as %s", Host(id.Holder.Node), waits, c[id.ID])}
}

// explain adds the failed checks to the problem of an id that lacks a holder or a standby, because they are why
// those nodes do not take over.
func (c failedChecks) explain(id highlander.IDStatus, p Problem) Problem {
	lacksNode := id.State == highlander.IDVacant && p.Kind != "" || p.Kind == NoStandby
	if !lacksNode || !c.has(id.ID) {
		return p
	}

	text := c[id.ID].String()
	if p.cause != "" {
		p.cause += "; " + text
	}
	if p.Detail != "" {
		p.Detail += "; " + text
	} else {
		p.Detail = "as " + text
	}
	return p
}
