//go:build unix

package compat

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/servers"
	"highlander/store"
)

const (
	crowdNodes = 49 // the fewest that rest for two TTLs
	crowdTTL   = 4 * time.Second
)

// 0.6 is the last release that does not know the rule Rest.
func TestCrowdWorksWithAnOlderRelease(t *testing.T) {
	runOn(t, []*release{v06}, func(t *testing.T, old *release) {
		servers.Need(t, "redis-cli")
		c := &crowd{t: t, server: servers.StartKind(t, "redis"), dir: t.TempDir(), nodes: map[string]*process{}}
		for range crowdNodes {
			c.join(current)
		}

		// The commands of the older release have no session, so the nodes go on resting.
		c.awaitLongRest()
		old.awaitStatus(t, c.server, "all nodes are listed, and none is silent", func(s listedStatus) bool {
			return len(s.Members) == crowdNodes && !s.hasFields("members.silent_since string") && len(s.Problems) == 0
		})
		target := c.awaitLongRest()
		_, err := old.run(t, "move", jobID, "--to", target, "--cluster", c.server)
		must(t, err)
		c.awaitChildOn(target)

		// A node of the older release ends all rests, and takes over as usual.
		oldNode := c.join(old, "--priority", "1")
		eventually(t, "nobody rests beside "+old.name, func() error {
			if all, resting := c.sessions(); len(all) != crowdNodes+1 || len(resting) > 0 {
				return fmt.Errorf("%d of %d sessions rest", len(resting), len(all))
			}
			return nil
		})
		old.awaitStatus(t, c.server, old.name+" is the heir", func(s listedStatus) bool {
			return s.hasStandby() && strings.HasPrefix(s.Holders[0].Next, oldNode+"#")
		})
		c.nodes[target].stop(t, syscall.SIGKILL)
		c.awaitChildOn(oldNode)

		c.nodes[oldNode].stop(t, syscall.SIGTERM)
		c.join(current)
		c.awaitLongRest()
		checkStarts(t, c.dir, [2]*release{old, current})
	})
}

// crowd is many replicas of "highlander run" on Redis.
type crowd struct {
	t      *testing.T
	server string // its URL
	dir    string // shared by the children
	nodes  map[string]*process
}

// join starts a node, and returns its name.
func (c *crowd) join(r *release, flags ...string) string {
	name := fmt.Sprintf("%s-%d", r.name, len(c.nodes)+1)
	c.nodes[name] = r.startNode(c.t, withName(c.server, name)+"&ttl="+crowdTTL.String(), c.dir, flags...)
	return name
}

func (c *crowd) awaitChildOn(name string) {
	c.t.Helper()
	eventually(c.t, "the child runs on "+name, func() error { return childIsOn(c.t, c.dir, name) })
}

// awaitLongRest waits until all nodes but the holder and the heir rest, and one has not renewed for
// longer than a TTL. It returns the name of that node.
func (c *crowd) awaitLongRest() (name string) {
	c.t.Helper()
	eventually(c.t, "a long rest", func() error {
		all, resting := c.sessions()
		i := slices.IndexFunc(resting, func(s storedSession) bool { return time.Since(time.UnixMilli(s.Beat)) > crowdTTL })
		if len(all) != crowdNodes || len(resting) != crowdNodes-2 || i < 0 {
			return fmt.Errorf("of %d sessions, these %d rest: %v", len(all), len(resting), resting)
		}
		name, _, _ = strings.Cut(resting[i].Node, "#")
		return nil
	})
	return name
}

// storedSession is a part of the record of a session.
type storedSession struct {
	Node  string
	Beat  int64 // the time of the last renewal, in Unix milliseconds
	Ended bool
	Crowd struct {
		Rest int64 `json:"rest_ms"`
	}
}

// sessions returns the live sessions on the server, and those of them that state a rest.
func (c *crowd) sessions() (all, resting []storedSession) {
	c.t.Helper()
	text, err := output(".", "redis-cli", "-u", c.server, "HGETALL", "highlander")
	must(c.t, err)
	for field := range slices.Chunk(strings.Split(text, "\n"), 2) {
		if !strings.HasPrefix(field[0], store.SessionPrefix) {
			continue
		}
		_, value, _ := strings.Cut(field[1], " ") // after the revision
		var s storedSession
		must(c.t, json.Unmarshal([]byte(value), &s))
		if s.Ended {
			continue
		}
		if all = append(all, s); s.Crowd.Rest > 0 {
			resting = append(resting, s)
		}
	}
	return all, resting
}
