package gossip_test

import (
	"bytes"
	"slices"
	"testing"

	"highlander"
	"highlander/gossip"
	"highlander/highlandertest"
	"highlander/internal/test/suite"
)

var encrypted = gossip.Config{Keys: [][]byte{bytes.Repeat([]byte{7}, 32)}}

func TestCluster(t *testing.T) { conformance(t, gossip.Config{}) }

func TestEncryptedCluster(t *testing.T) { conformance(t, encrypted) }

func conformance(t *testing.T, cfg gossip.Config) {
	suite.NeedCI(t)
	highlandertest.TestCluster(t, func(t *testing.T) highlandertest.Fixture {
		f := &fixture{world: newWorld(t)}
		f.world.config = cfg
		return highlandertest.Fixture{Node: f.node, Crash: f.crash}
	})
}

// fixture is a cluster for the conformance suite.
type fixture struct{ world *world }

// node opens a node and waits until all nodes see each other. The suite expects a cluster
// that agrees on its members.
func (f *fixture) node(t *testing.T, name string) highlander.Cluster {
	open := f.open()
	c := f.world.join(name, open...)
	f.world.see(len(open)+1, append(open, c)...)
	return c
}

// open returns the nodes that were neither closed nor crashed.
func (f *fixture) open() []*gossip.Cluster {
	return slices.DeleteFunc(slices.Clone(f.world.nodes), func(c *gossip.Cluster) bool {
		_, err := c.Holders(f.world.t.Context())
		return err != nil
	})
}

func (f *fixture) crash(t *testing.T, c highlander.Cluster) { c.(*gossip.Cluster).Crash() }
