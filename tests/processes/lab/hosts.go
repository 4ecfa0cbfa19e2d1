//go:build linux

package lab

import (
	"fmt"
	"slices"
	"strings"
)

// The range of ports that the nodes of a host share.
const (
	firstPort   = 7946
	sharedPorts = 8
)

// addNeighbors adds the nodes n1b, n2b, ..., n1c, n2c, ... to the hosts of n1, n2, ...
func (l *Lab) addNeighbors() error {
	for i := range l.cfg.Neighbors {
		for _, first := range l.hosts() {
			n := &Node{Name: fmt.Sprintf("%s%c", first.Name, 'b'+i), Addr: first.Addr, lab: l, number: first.number, ns: first.ns, isNeighbor: true}
			if err := n.open(l.cfg.Dir); err != nil {
				return err
			}
			l.Nodes = append(l.Nodes, n)
		}
	}
	return nil
}

// hosts returns the first node of each host of highlander, which stands for the host in a link.
func (l *Lab) hosts() []*Node { return l.Nodes[:l.cfg.Nodes] }

// allHosts returns the hosts of highlander and of the server, in the order of the switch's ports.
func (l *Lab) allHosts() []*Node { return slices.Concat(l.hosts(), l.Servers) }

// host returns the first node of n's host.
func (n *Node) host() *Node { return n.lab.allHosts()[n.number] }

// nodesOn returns all nodes on the hosts of the given nodes.
func (l *Lab) nodesOn(hosts ...*Node) []*Node {
	return slices.DeleteFunc(l.allNodes(), func(n *Node) bool {
		return !slices.ContainsFunc(hosts, func(h *Node) bool { return h.number == n.number })
	})
}

// joinHosts returns the URL parameter that joins the first count hosts.
func joinHosts(count int) string {
	addrs := make([]string, count)
	for i := range addrs {
		addrs[i] = nodeAddr(i).String()
	}
	return "join=" + strings.Join(addrs, ",")
}
