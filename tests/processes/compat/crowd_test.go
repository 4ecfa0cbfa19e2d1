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
	"highlander/internal/test/suite"
	"highlander/store"
)

const (
	smallCrowdNodes = 25 // the fewest that rest for a TTL
	crowdNodes      = 49 // the fewest that rest for two TTLs
	crowdTTL        = 4 * time.Second
)

// A node of the last release must respect the rests that the nodes of this checkout announce.
func TestPublishedReleaseWorksInASmallCrowd(t *testing.T) {
	forEachPublished(t, func(t *testing.T, old *release) {
		testBesideRestingNodes(t, startCrowd(t, current, smallCrowdNodes), old)
	})
}

func TestBothReleasesRestAboveTwelveNodes(t *testing.T) {
	forEachPublished(t, func(t *testing.T, old *release) {
		const nodes = 13
		c := startCrowd(t, old, nodes/2)
		for len(c.nodes) < nodes {
			c.join(current)
		}
		eventually(t, "all but the holder and the heir rest", func() error {
			if all, resting := c.sessions(); len(all) != nodes || len(resting) != nodes-2 {
				return fmt.Errorf("of %d sessions, these %d rest: %v", len(all), len(resting), resting)
			}
			return nil
		})
		c.checkSessionsOutlastARest()
		c.awaitHealthyStatus(old, nodes)
		c.awaitHealthyStatus(current, nodes)
	})
}

func TestCrowdOfAPublishedReleaseIsJoined(t *testing.T) {
	suite.NeedSoak(t)
	forEachPublished(t, func(t *testing.T, old *release) {
		testBesideRestingNodes(t, startCrowd(t, old, crowdNodes), current)
	})
}

// testBesideRestingNodes runs the nodes and commands of another release in a crowd that keeps resting.
func testBesideRestingNodes(t *testing.T, c *crowd, other *release) {
	c.awaitLongRest()
	guest := c.join(other)
	c.awaitHealthyStatus(c.release, c.size+1)
	c.move(c.release, guest)

	c.checkSessionsOutlastARest()
	c.awaitLongRest()
	c.awaitHealthyStatus(other, c.size+1)
	c.move(other, c.awaitLongRest())

	// Each release takes over from a killed holder of the other.
	c.move(other, guest)
	c.nodes[guest].stop(t, syscall.SIGKILL)
	successor := c.awaitSuccessorOf(guest)

	guest = c.join(other, "--priority", "1")
	c.awaitHeir(other, guest)
	c.nodes[successor].stop(t, syscall.SIGKILL)
	c.awaitChildOn(guest)
	checkStarts(t, c.dir, [2]*release{c.release, other})
}

// crowd is many replicas of "highlander run" on Redis.
type crowd struct {
	t      *testing.T
	server string // its URL
	dir    string // shared by the children
	nodes  map[string]*process

	// The crowd starts with size nodes of this release.
	release *release
	size    int
}

func startCrowd(t *testing.T, r *release, size int) *crowd {
	servers.Need(t, "redis-cli")
	c := &crowd{t: t, server: servers.StartKind(t, "redis"), dir: t.TempDir(), nodes: map[string]*process{}, release: r, size: size}
	for range size {
		c.join(r)
	}
	return c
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

// awaitSuccessorOf waits until the child has left a node, and returns the name of its new node.
func (c *crowd) awaitSuccessorOf(name string) (successor string) {
	c.t.Helper()
	eventually(c.t, "a take-over", func() error {
		starts := readStarts(c.t, c.dir)
		if successor = starts[len(starts)-1].name; successor == name {
			return fmt.Errorf("the latest child started on %s", name)
		}
		return nil
	})
	return successor
}

func (c *crowd) move(asker *release, to string) {
	c.t.Helper()
	eventually(c.t, asker.name+" moves the child to "+to, func() error {
		// This fails while a new node is a member but does not wait for the id yet.
		_, err := asker.run(c.t, "move", jobID, "--to", to, "--cluster", c.server)
		return err
	})
	c.awaitChildOn(to)
}

func (c *crowd) awaitHeir(reader *release, name string) {
	c.t.Helper()
	reader.awaitStatus(c.t, c.server, name+" is the heir", func(s listedStatus) bool {
		return s.hasStandby() && strings.HasPrefix(s.Holders[0].Next, name+"#")
	})
}

// awaitHealthyStatus times out if the reader ignores rests. The renewals are spread over the rest, so such a
// reader always finds a silent node.
func (c *crowd) awaitHealthyStatus(reader *release, nodes int) {
	c.t.Helper()
	reader.awaitStatus(c.t, c.server, "all nodes are listed, and none is silent", func(s listedStatus) bool {
		return len(s.Members) == nodes && !s.hasFields("members.silent_since string") && len(s.Problems) == 0
	})
}

// checkSessionsOutlastARest waits until each session has renewed a whole rest later, and fails if any expires.
func (c *crowd) checkSessionsOutlastARest() {
	c.t.Helper()
	before := c.awaitOneSessionPerNode()
	eventually(c.t, "all sessions renew", func() error {
		live, _ := c.sessions()
		for _, earlier := range before {
			i := slices.IndexFunc(live, func(s storedSession) bool { return s.key == earlier.key })
			if i < 0 {
				c.t.Fatalf("the session %s has expired", earlier.key)
			}
			if live[i].Beat <= earlier.Beat+earlier.Crowd.Rest {
				return fmt.Errorf("%s has not renewed", earlier.Node)
			}
		}
		return nil
	})
}

// awaitOneSessionPerNode returns the live sessions. After a slow start, a node may have abandoned its first
// session, which must expire first. All nodes must still be running.
func (c *crowd) awaitOneSessionPerNode() (live []storedSession) {
	c.t.Helper()
	eventually(c.t, "one session for each node", func() error {
		if live, _ = c.sessions(); len(live) != len(c.nodes) {
			return fmt.Errorf("%d nodes have these sessions: %v", len(c.nodes), live)
		}
		return nil
	})
	return live
}

// awaitLongRest waits until all nodes of the crowd's release rest, apart from the holder and the heir, and one
// is in the second half of its rest. It returns the name of that node.
func (c *crowd) awaitLongRest() (name string) {
	c.t.Helper()
	eventually(c.t, "a long rest", func() error {
		all, resting := c.sessions()
		resting = slices.DeleteFunc(resting, func(s storedSession) bool { return !strings.HasPrefix(s.Node, c.release.name+"-") })
		i := slices.IndexFunc(resting, storedSession.isLateInLongRest)
		if len(all) < c.size || len(resting) < c.size-2 || i < 0 {
			return fmt.Errorf("of %d sessions, these %d rest: %v", len(all), len(resting), resting)
		}
		name, _, _ = strings.Cut(resting[i].Node, "#")
		return nil
	})
	return name
}

// storedSession is a part of the record of a session.
type storedSession struct {
	key string

	Node  string
	Beat  int64 // the time of the last renewal, in Unix milliseconds
	Ended bool
	Crowd struct {
		Rest int64 `json:"rest_ms"`
	}
}

// isLateInLongRest reports whether more than half of a rest of at least a TTL has passed. Without the rest, the
// node would count as silent.
func (s storedSession) isLateInLongRest() bool {
	rest := time.Duration(s.Crowd.Rest) * time.Millisecond
	return rest >= crowdTTL && time.Since(time.UnixMilli(s.Beat)) > rest/2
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
		s := storedSession{key: field[0]}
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
