//go:build linux

package lab

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
)

// Rejection is the end of an iptables rule for the TCP ports of a host.
type Rejection string

// Rejections are the ways in which a firewall makes a live node look dead.
var Rejections = []Rejection{
	"-j REJECT",
	"-j REJECT --reject-with tcp-reset",
	"--syn -j REJECT", // open connections go on
}

// Reject makes the node's host reject what other hosts send to its ports, TCP and UDP, until end is called.
func (n *Node) Reject(how Rejection) (end func() error, err error) {
	change := func(action string) error {
		const rule = "%s INPUT -i %s -p %s --dport %d:%d %s"
		const lastPort = firstPort + sharedPorts - 1
		return errors.Join(
			n.iptables(fmt.Sprintf(rule, action, nodeDevice, "udp", firstPort, lastPort, "-j REJECT")),
			n.iptables(fmt.Sprintf(rule, action, nodeDevice, "tcp", firstPort, lastPort, how)))
	}
	return func() error { return change("-D") }, change("-A")
}

// iptables changes the firewall of the node's host.
func (n *Node) iptables(args string) (err error) {
	var output []byte
	n.ns.do(func() { output, err = exec.Command("iptables", strings.Fields("--wait "+args)...).CombinedOutput() })
	if err != nil {
		return fmt.Errorf("%s: iptables %s: %w: %s", n.Name, args, err, output)
	}
	return nil
}
