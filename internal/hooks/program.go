package hooks

import (
	"cmp"
	"regexp"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"highlander/internal/base/safeerr"
)

// DeployTime is how long two programs or kinds of work may share an id, as when a deploy replaces one with the other.
const DeployTime = 10 * time.Minute

// These limits let a hint fit into the record of a session.
const (
	maxProgramLen = 60
	maxContested  = 20
)

var majorVersion = regexp.MustCompile(`/v\d+$`)

// MainModule returns the name of this program, or "" if its build has not recorded the module. The executables of one
// module count as one program, because they often serve the same child on purpose.
var MainModule = sync.OnceValue(func() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	return safeerr.Line(majorVersion.ReplaceAllString(info.Main.Path, ""), maxProgramLen)
})

// AreRivals reports whether two values of [Hint.Program] are known to be different programs.
func AreRivals(a, b string) bool { return a != b && a != "" && b != "" }

// Program returns the name under which the node's program appears in [Hint.Program].
func (n *Node) Program() string { return cmp.Or(n.SimulatedProgram, MainModule()) }

// PublishProgram sets [Hint.Program], unless it is set. On a server, that makes the node a member of the cluster.
func (n *Node) PublishProgram() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if program := n.Program(); program != n.program && n.Publish != nil {
		n.program = program
		n.publishHint()
	}
}

// SetContested sets [Hint.Contested] to the first ids that fit.
func (n *Node) SetContested(ids []string) {
	var sums []string
	for _, id := range ids[:min(len(ids), maxContested)] {
		sums = append(sums, IDSum(id))
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	if !slices.Equal(sums, n.contested) {
		n.contested = sums
		n.publishHint()
	}
}
