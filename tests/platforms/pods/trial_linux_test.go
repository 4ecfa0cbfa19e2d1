package pods

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

// TestTrials rolls out releases that fail at different times. Each worker has the name of its namespace
// as its id, and reads a ConfigMap when it starts.
func TestTrials(t *testing.T) {
	suite.NeedSoak(t)
	c := startCluster(t)
	for name, test := range map[string]func(namespace){
		"stalled": testStalledRelease,
		"early":   testEarlyFailure,
		"late":    testLateFailure,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := c.newNamespace(t, name)
			n.kubectl("create", "configmap", "config", "--from-literal", "file=valid")
			n.apply("worker")
			n.setMinReady("worker", 0)
			n.kubectl("patch", "deployment", "worker", "--type", "json", "--patch", fmt.Sprintf(`[
				{"op": "replace", "path": "/spec/template/spec/containers/0/command/3", "value": %q},
				{"op": "add", "path": "/spec/template/spec/containers/0/env/-", "value": {"name": "CONFIG", "value": "/config/file"}},
				{"op": "add", "path": "/spec/template/spec/containers/0/volumeMounts", "value": [{"name": "config", "mountPath": "/config"}]},
				{"op": "add", "path": "/spec/template/spec/volumes", "value": [{"name": "config", "configMap": {"name": "config"}}]}]`, name))
			n.awaitRollout("worker")
			n.awaitPods("worker", "3")
			test(n)
			n.checkOneAtATime(name)
		})
	}
}

// A release that is left stalled does not stop the old program, which could not start again.
func testStalledRelease(n namespace) {
	first := n.current(n.name)
	n.release("worker", "FAILS=1")
	n.next(first)
	time.Sleep(70 * time.Second) // the retries

	before := n.working(n.name)
	n.kubectl("patch", "configmap", "config", "--patch", `{"data": {"file": "typo"}}`)
	time.Sleep(5 * time.Minute)
	if after := n.working(n.name); after.Token != before.Token {
		n.t.Errorf("the old program was restarted:\n%s", describe(before, after))
	}
	n.t.Logf("the runs:\n%s", describe(n.runs(n.name)...))
}

// A good release that cannot reach its proxy at first passes its second try.
func testEarlyFailure(n namespace) {
	for failures, env := range []string{"PROXY_AFTER=0", "PROXY_AFTER=3s"} {
		start, before := time.Now(), len(n.runs(n.name))
		n.rollOut("worker", env)
		n.t.Logf("with %s, the rollout took %.0f s", env, time.Since(start).Seconds())
		if runs := n.runs(n.name)[before:]; len(runs) != failures+1 {
			n.t.Errorf("with %s, want %d runs:\n%s", env, failures+1, describe(runs...))
		}
	}
}

// A release that passes, and fails within minReadySeconds, replaces no pod.
func testLateFailure(n namespace) {
	old := n.podsOf("worker")
	n.setMinReady("worker", 40)
	n.release("worker", "FAILS_AFTER=30s")
	n.await("4", "get", "deployment", "worker", "--output", "jsonpath={.status.readyReplicas}")
	time.Sleep(150 * time.Second) // the retries

	if pods := n.get("{.status.readyReplicas} of {.status.replicas}, {.status.updatedReplicas} updated", "deployment", "worker"); pods != "3 of 4, 1 updated" {
		n.t.Errorf("the ready pods are %s", pods)
	}
	if run := n.working(n.name); !slices.Contains(old, run.Pod) {
		n.t.Errorf("the new pod %s does the work", run.Pod)
	}
	n.t.Logf("the runs:\n%s", describe(n.runs(n.name)...))
}
