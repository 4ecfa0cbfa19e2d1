package pods

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

// In these tests a Deployment and its id have the same name.

// TestReleases tries a bad release, its rollback and a good release where TestManifests has no time
// to: without a health check, with other numbers of replicas, and in an embedded cluster.
func TestReleases(t *testing.T) {
	suite.NeedSoak(t)
	c := startCluster(t)
	tryReleases := func(n namespace) {
		n.awaitRollout(n.name)
		n.checkBadReleaseStalls(n.name, "worker")
		n.rollBack(n.name)
		n.checkGoodReleaseMovesOnce(n.name)
		n.checkOneAtATime(n.name)
	}

	t.Run("worker", func(t *testing.T) {
		t.Parallel()
		n := c.newNamespace(t, "worker")
		n.apply("worker")
		n.setMinReady("worker", 0)
		for _, replicas := range []string{"5", "2", "1"} { // from 4 on, the default strategy would remove an old pod
			n.kubectl("scale", "deployment/worker", "--replicas", replicas)
			n.awaitPods("worker", replicas)
			tryReleases(n)
		}
	})
	t.Run("embedded", func(t *testing.T) {
		t.Parallel()
		n := c.newNamespace(t, "embedded")
		n.applyEmbedded()
		tryReleases(n)
	})
}

// checkGoodReleaseMovesOnce rolls out a release, and returns its run.
func (n namespace) checkGoodReleaseMovesOnce(deployment string) Run {
	n.t.Helper()
	before := n.current(deployment)
	n.replaceLast(before.Pod, deployment)
	count := len(n.runs(deployment))
	n.rollOut(deployment)
	after := n.next(before)
	if runs := n.runs(deployment); len(runs) != count+1 {
		n.t.Errorf("the rollout did not move the work exactly once:\n%s", describe(runs...))
	}
	return after
}

// checkBadReleaseStalls starts the rollout of a command that exits at once, and returns the run of the
// old pod that takes the work back.
func (n namespace) checkBadReleaseStalls(deployment, container string) Run {
	n.t.Helper()
	before := n.current(deployment)
	n.replaceLast(before.Pod, deployment)
	old := n.podsOf(deployment)
	n.release(deployment, "FAILS=1")
	back := n.next(before) // the bad command reports no run

	pods := n.podsOf(deployment)
	added := slices.DeleteFunc(slices.Clone(pods), func(pod string) bool { return slices.Contains(old, pod) })
	if len(added) != 1 || !slices.Contains(old, back.Pod) {
		n.t.Fatalf("the pods %v became %v, and %s does the work", old, pods, back.Pod)
	}

	revision := n.get("{.metadata.labels.pod-template-hash}", "pod", added[0])
	n.await(revision+" failed on "+added[0], "exec", back.Pod, "--container", container, "--", "highlander", "status")

	// Ask as the kubelet does, instead of waiting for the next probe.
	if _, err := n.try("busybox", "wget", "-O-", "http://"+n.addressOf(added[0])+":7980/readyz"); err == nil || !strings.Contains(err.Error(), "503") {
		n.t.Errorf("/readyz of the bad release: %v", err)
	}
	total := len(old) + n.surge(deployment)
	n.awaitPods(deployment, strconv.Itoa(total))
	n.await(fmt.Sprintf("%d of %d, 1 updated", total-1, total), "get", "deployment", deployment,
		"--output", "jsonpath={.status.readyReplicas} of {.status.replicas}, {.status.updatedReplicas} updated")
	if deleted := n.get("{.items[*].metadata.deletionTimestamp}", "pods"); deleted != "" {
		n.t.Errorf("the rollout has deleted pods at %s", deleted)
	}
	return back
}

// surge returns how many pods a rollout adds before it removes any.
func (n namespace) surge(deployment string) int {
	n.t.Helper()
	surge, err := strconv.Atoi(n.get("{.spec.strategy.rollingUpdate.maxSurge}", "deployment", deployment))
	must(n.t, err)
	return surge
}

// replaceLast keeps a rollout without a surge from beginning with the holder's pod, which would move
// the work once more.
func (n namespace) replaceLast(pod, deployment string) {
	n.t.Helper()
	if n.surge(deployment) == 0 {
		n.kubectl("annotate", "pods", "--all", "controller.kubernetes.io/pod-deletion-cost-")
		n.kubectl("annotate", "pod", pod, "controller.kubernetes.io/pod-deletion-cost=1")
	}
}

// rollBack undoes a stalled rollout, and returns the run of the old pod that does the work.
func (n namespace) rollBack(deployment string) Run {
	n.t.Helper()
	n.kubectl("rollout", "undo", "deployment/"+deployment)
	n.awaitPods(deployment, n.get("{.spec.replicas}", "deployment", deployment))
	n.awaitRollout(deployment)
	return n.working(deployment)
}

// podsOf returns the names of a Deployment's pods, including those that are stopping.
func (n namespace) podsOf(deployment string) []string {
	n.t.Helper()
	return strings.Fields(n.get("{.items[*].metadata.name}", "pods", "--selector", "app="+deployment))
}

// awaitPods waits until a Deployment has a number of pods.
func (n namespace) awaitPods(deployment, count string) {
	n.t.Helper()
	if !poll(func() bool { return strconv.Itoa(len(n.podsOf(deployment))) == count }) {
		n.t.Fatalf("%s has the pods %v, want %s", deployment, n.podsOf(deployment), count)
	}
}
