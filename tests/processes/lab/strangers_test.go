//go:build linux

package lab

import (
	"os"
	"strings"
	"testing"
	"time"
)

// Each of these mistakes would give the wrong node a cluster and a child of its
// own, were nobody told.
func TestNodeThatJoinsWithAMistakeIsToldSo(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		params   string
		wrong    []string // in a warning of the node with the mistake
		right    []string // in one of the other node; nil: that cannot know
		isolated bool     // nobody can know that there is a cluster: it may run a child
	}{
		"port":  {"join=10.77.0.1:7947", []string{"10.77.0.1:7947", "refused"}, nil, true},
		"label": {"join=10.77.0.1&label=other", []string{"label", "10.77.0.1"}, []string{"label", "10.77.0.2"}, false},
		"key":   {"join=10.77.0.1", []string{"key", "10.77.0.1"}, []string{"key", "10.77.0.2"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newEmbeddedLab(t, Config{Nodes: 2}, "join=10.77.0.1")
			right, wrong := d.Nodes[0], d.Nodes[1]
			wrong.Cluster = d.url(wrong, test.params)
			if name == "key" {
				other := d.path("other-key")
				must(t, os.WriteFile(other, []byte(strings.Repeat("ab", 32)+"\n"), 0o600))
				wrong.Cluster = strings.ReplaceAll(wrong.Cluster, d.path("key"), other)
			}
			if test.isolated {
				wrong.Lock = "-wrong"
			}
			d.startFirst(right)
			d.start(wrong)
			d.until("two warnings of the node with the mistake", func() bool {
				return len(wrong.warned(test.wrong...)) >= 2
			})
			d.until("two warnings of the other node", func() bool {
				return test.right == nil || len(right.warned(test.right...)) >= 2
			})
			d.end()
		})
	}
}

// warned returns the warnings with all these words.
func (n *Node) warned(words ...string) []string {
	return n.logged(append([]string{"level=WARN"}, words...)...)
}

// The nodes have no key, and the same label and id, as in two first tries of two
// teams.
func TestClusterThatTakesTheAddressOfADeadNodeStaysApart(t *testing.T) {
	t.Parallel()
	d := newEmbeddedLab(t, Config{Nodes: 4}, "")
	ours, theirs := d.Nodes[:3], d.Nodes[3]
	for _, n := range ours {
		n.Cluster = "gossip://0.0.0.0:7946?insecure=true&join=10.77.0.1&name=" + n.Name
	}
	child := d.startFirst(ours...)

	dead := ours[2]
	if child.Name() == dead.Name {
		dead = ours[1]
	}
	must(t, dead.Kill(Highlander))
	<-dead.Ended()
	for _, n := range []*Node{dead, theirs} {
		n.Lock = "-theirs"
		n.Cluster = "gossip://0.0.0.0:7946?insecure=true&join=10.77.0.4&name=" + n.Name
	}
	other := d.startFirst(theirs, dead)
	d.lookOn(5*time.Second, child, other)
	d.end()
}
