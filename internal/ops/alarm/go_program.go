package alarm

import (
	"cmp"
	"strings"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

// goProgram finds the ids of a Go program. They cannot be listed in advance as a command's are: children come and go,
// and replicas differ during a deploy, or because they have different roles.
type goProgram struct {
	module string                    // the hooks.Hint.Program of its replicas
	served map[string]hooks.ServedID // by this node, as of the latest cluster report
}

// OfGo returns the Go program that c belongs to, for one [Watcher]. The program is named after its main module, and
// has one reporter lease for all of its ids. So a deploy that changes the ids keeps the record of messages, and ids
// that fail together share a message.
func OfGo(c highlander.Cluster) Program {
	module := hooks.NodeOf(c).Program()
	return Program{IDs: []string{cmp.Or(module, "program")}, goProgram: &goProgram{module: module}}
}

func (p Program) isGo() bool { return p.goProgram != nil }

// ownerTest returns a function that reports whether an id of report belongs to the program. That is so if this node
// serves the id, or a replica that still responds holds it or was the last to hold it. It is also so for the jobs of
// a set that belongs to the program, and for an id with an open alert, which would otherwise count as removed.
func (g *goProgram) ownerTest(report highlander.Report, self string, alerts []*alert) func(highlander.IDStatus) bool {
	isReplica := map[string]bool{self: true}
	for _, m := range report.Members {
		if m.SilentSince.IsZero() && hooks.ParseHint(m.Hint).Program == g.module {
			isReplica[m.Node] = true
		}
	}
	isOwn := make(map[string]bool, len(report.IDs))
	for _, id := range report.IDs {
		_, isServed := g.served[id.ID]
		isOwn[id.ID] = isServed || isReplica[lastNode(id)]
	}
	hasAlert := map[key]bool{}
	for _, a := range alerts {
		for _, k := range a.Keys {
			hasAlert[k] = true
		}
	}

	return func(id highlander.IDStatus) bool {
		return isOwn[id.ID] || len(hasAlert) > 0 && hasAlert[keyOf(id)] || isJobOfOwnSet(id, isOwn)
	}
}

func isJobOfOwnSet(id highlander.IDStatus, isOwn map[string]bool) bool {
	for name, _, ok := strings.CutLast(id.ID, "/"); ok; name, _, ok = strings.CutLast(name, "/") {
		if isOwn[name] { // asked first, because decoding is slow
			return isOwn[cronline.OriginOf(id.Checkpoint).Crontab]
		}
	}
	return false
}
