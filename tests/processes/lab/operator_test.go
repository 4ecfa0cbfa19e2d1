//go:build linux

package lab

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"slices"
	"testing"

	"highlander/internal/ops/problems"
)

// command runs highlander on the node's host with the node's URL, as an operator would, and returns
// its output.
func (n *Node) command(ctx context.Context, args ...string) ([]byte, error) {
	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, n.lab.binary, args...)
	cmd.Env = append(os.Environ(), "HIGHLANDER_CLUSTER="+cmp.Or(n.Cluster, n.lab.clusterURL(n)))
	cmd.Stdout, cmd.Stderr = &out, n.log
	if err := n.ns.start(cmd); err != nil {
		return nil, err
	}
	err := cmd.Wait()
	return out.Bytes(), err
}

// operate repeats a command until it succeeds.
func (n *Node) operate(t *testing.T, args ...string) (out []byte) {
	t.Helper()
	poll(t, "highlander "+args[0]+" on "+n.Name, func() bool {
		var err error
		out, err = n.command(within(t), args...)
		return err == nil
	})
	return out
}

// clusterStatus is a part of the output of "highlander status --json".
type clusterStatus struct {
	Members  []struct{ Node, Addr string }
	Problems []statusProblem
}

type statusProblem struct {
	Kind    problems.Kind
	Subject string
	Detail  string
}

// problem returns the details of all problems of a kind.
func (s clusterStatus) problem(kind problems.Kind) (details string) {
	for _, p := range s.Problems {
		if p.Kind == kind {
			details += p.Detail + "\n"
		}
	}
	return details
}

// awaitStatus waits until the status on a node's host meets a condition.
func (d *embeddedLab) awaitStatus(on *Node, what string, cond func(clusterStatus) bool) (status clusterStatus) {
	d.t.Helper()
	defer func() {
		if d.t.Failed() {
			d.t.Logf("the last status on %s: %+v", on.Name, status)
		}
	}()
	d.until(what, func() bool {
		status = clusterStatus{}
		must(d.t, json.Unmarshal(on.operate(d.t, "status", "--json"), &status))
		return cond(status) || pause(d.t.Context(), 10*lookEvery) != nil
	})
	return status
}

// awaitMembers waits until the status on a node's host lists exactly the nodes that are up.
func (d *embeddedLab) awaitMembers(on *Node) clusterStatus {
	d.t.Helper()
	var want []string
	for _, n := range d.Nodes {
		if n.Up() {
			want = append(want, n.Name)
		}
	}
	slices.Sort(want)
	return d.awaitStatus(on, "all nodes in one status", func(s clusterStatus) bool {
		var got []string
		for _, m := range s.Members {
			got = append(got, nameOf(m.Node))
		}
		slices.Sort(got)
		return slices.Equal(got, want)
	})
}
