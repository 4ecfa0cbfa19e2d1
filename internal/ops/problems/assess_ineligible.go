package problems

import (
	"fmt"

	"highlander"
	"highlander/internal/hooks"
)

// failedChecks has, by id, the responding nodes whose eligibility check fails.
type failedChecks map[string]failingNodes

// failingNodes are the nodes that are not eligible for one id.
type failingNodes struct {
	nodes     []string
	err       string // of the first node
	errsMatch bool   // all nodes have that error
}

func failedChecksIn(members []highlander.Member) failedChecks {
	checks := failedChecks{}
	for _, m := range members {
		if !m.SilentSince.IsZero() {
			continue
		}
		for _, check := range hooks.FailedChecksIn(m.Hint) {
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

// explain adds the failed checks to the problem of an id that has no holder, because they are why those nodes
// do not take over.
func (c failedChecks) explain(id highlander.IDStatus, p Problem) Problem {
	if !c.has(id.ID) || id.State != highlander.IDVacant || p.Kind == "" {
		return p
	}

	failing := c[id.ID]
	text := fmt.Sprintf("the eligibility check fails on %s: %s", listHosts(failing.nodes), failing.err)
	if !failing.errsMatch {
		text = fmt.Sprintf("the eligibility check fails on %s; on %s: %s", listHosts(failing.nodes), Host(failing.nodes[0]), failing.err)
	}
	if p.cause != "" {
		p.cause += "; " + text
	}
	if p.Detail != "" {
		text = p.Detail + "; " + text
	}
	p.Detail = text
	return p
}
