package pods

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

// TestEmbeddedPlacement runs the example "embedded" against the real scheduler and controllers. The machines
// are Node objects without kubelets, so no container runs, and the test itself sets the status of each pod.
func TestEmbeddedPlacement(t *testing.T) {
	suite.NeedSoak(t)
	n := startCluster(t).newNamespace(t, "embedded")
	n.kubectl("cordon", "node")
	m := &machines{namespace: n}
	m.add("m1")
	m.add("m2")
	n.apply("embedded")
	n.setMinReady("embedded", 0)

	m.await("the third pod to lack a machine", func(c census) bool { return c.ready == 2 && c.unschedulable == 1 })
	m.add("m3")
	m.await("three ready pods", func(c census) bool { return c.ready == 3 })

	// Each new pod must wait until the old pod on its machine has terminated.
	old := n.podsOf("embedded")
	n.release("embedded")
	for range old {
		m.await("a new pod to wait for an old pod", func(c census) bool { return len(c.terminating) == 1 && c.unschedulable == 1 && c.ready == 2 })
		m.finishTermination()
	}
	m.await("the end of the rollout", func(c census) bool { return c.ready == 3 })
	n.awaitRollout("embedded")
	if pods := n.podsOf("embedded"); slices.ContainsFunc(pods, func(pod string) bool { return slices.Contains(old, pod) }) {
		t.Errorf("the rollout of %q left %q", old, pods)
	}

	// The replacement of an evicted pod must wait until the drained machine returns. Meanwhile, the disruption
	// budget protects the other two pods.
	const evictOnly = "--skip-wait-for-delete-timeout=1"
	n.kubectl("drain", "m1", evictOnly)
	m.finishTermination()
	m.await("the evicted pod's successor to wait", func(c census) bool { return c.ready == 2 && c.unschedulable == 1 })
	if _, err := n.tryKubectl("drain", "m2", evictOnly, "--timeout", "3s"); err == nil || !strings.Contains(err.Error(), "disruption budget") {
		t.Errorf("the budget did not refuse a second drain: %v", err)
	}
	n.kubectl("uncordon", "m1", "m2")
	m.await("three ready pods after the drain", func(c census) bool { return c.ready == 3 })
}

// machines stands in for the kubelets of some Node objects.
type machines struct {
	namespace
	names []string
}

// census counts the pods by their state.
type census struct {
	ready, unschedulable int
	terminating          []string
}

func (m *machines) add(name string) {
	m.t.Helper()
	node := fmt.Sprintf(`{"apiVersion": "v1", "kind": "Node", "metadata": {"name": %q, "labels": {"kubernetes.io/hostname": %[1]q}}}`, name)
	_, err := m.try("sh", "-c", `echo "$0" | kubectl create --filename -`, node)
	must(m.t, err)
	m.names = append(m.names, name)
}

// report sends each machine's heartbeat, marks newly scheduled pods as ready, and counts the pods. It fails the
// test if two pods share a machine.
func (m *machines) report() (c census) {
	m.t.Helper()
	for _, name := range m.names {
		m.patchStatus("node/"+name, fmt.Sprintf(`{"allocatable": {"cpu": "2", "memory": "2Gi", "pods": "10"},
			"conditions": [{"type": "Ready", "status": "True", "lastHeartbeatTime": %q}]}`, time.Now().UTC().Format(time.RFC3339)))
	}

	pods := m.get(`{range .items[*]}{.metadata.name},{.spec.nodeName},{.metadata.deletionTimestamp},`+
		`{.status.conditions[?(@.type=="Ready")].status},{.status.conditions[?(@.type=="PodScheduled")].reason} {end}`, "pods")
	occupied := map[string]bool{}
	for pod := range strings.FieldsSeq(pods) {
		fields := strings.Split(pod, ",")
		name, machine, deletedAt, ready, reason := fields[0], fields[1], fields[2], fields[3], fields[4]
		if machine != "" && occupied[machine] {
			m.t.Fatalf("two pods share %s: %s", machine, pods)
		}
		occupied[machine] = true

		switch {
		case deletedAt != "":
			c.terminating = append(c.terminating, name)
		case ready == "True":
			c.ready++
		case machine != "":
			m.patchStatus("pod/"+name, `{"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}`)
		case reason == "Unschedulable":
			c.unschedulable++
		}
	}
	return c
}

func (m *machines) patchStatus(object, status string) {
	m.t.Helper()
	m.kubectl("patch", object, "--subresource", "status", "--patch", `{"status": `+status+`}`)
}

// await calls report repeatedly until done accepts the census.
func (m *machines) await(what string, done func(census) bool) {
	m.t.Helper()
	var c census
	if !poll(func() bool {
		c = m.report()
		return done(c)
	}) {
		m.t.Fatalf("timed out waiting for %s: %+v", what, c)
	}
}

// finishTermination removes the terminating pods, as a kubelet does when their containers have stopped.
func (m *machines) finishTermination() {
	m.t.Helper()
	for _, pod := range m.report().terminating {
		m.kubectl("delete", "pod", pod, "--force", "--grace-period", "0")
	}
}
