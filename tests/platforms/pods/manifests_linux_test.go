package pods

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/manual"
	"highlander/internal/test/suite"
)

func TestMain(m *testing.M) {
	suite.Parallel(9)
	os.Exit(m.Run())
}

// TestManifests applies each example of deploy/kubernetes as it is shipped, and then shortens its
// minReadySeconds. Only the example "embedded" is changed first, to fit on one machine.
func TestManifests(t *testing.T) {
	c := startCluster(t)
	for name, test := range map[string]func(namespace){
		"worker":    testWorker,
		"no-rights": testWorkerWithoutRights,
		"cron":      testCron,
		"embedded":  testEmbedded,
		"elect":     testElect,
		"api":       testService,
		"gateway":   testElectService,
		"vendor":    testVendorImage,
		"migration": testMigration,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := c.newNamespace(t, name)
			test(n)
			n.checkBudget()
		})
	}
}

func testWorker(n namespace) {
	n.follow(manual.Block(n.t, "guides/kubernetes.md", "kubectl apply -k deploy/kubernetes/worker"))
	n.setMinReady("worker", 0)
	first := n.current("worker")
	n.checkStatus(first, "worker")

	second := n.checkGoodReleaseMovesOnce("worker")
	third := n.killAndRecover(second, "worker")

	// The API server forgets the pod at once, while its processes still run.
	n.kubectl("delete", "pod", third.Pod, "--force", "--grace-period", "0")
	n.next(third)
	n.awaitRollout("worker")
	n.checkOneAtATime("worker")
}

// A pod that may not use the API server is alive, but not ready. It recovers without a restart.
func testWorkerWithoutRights(n namespace) {
	// Its id is not that of testWorker, whose runs the same witness sees.
	n.kubectl("apply", "-k", "testdata/no-rights")
	n.await("forbidden", "logs", "deployment/worker")
	pod := n.get("{.items[0].metadata.name}", "pods")
	n.await("Readiness probe failed: HTTP probe failed with statuscode: 503", "get", "events")
	if ready := n.get(`{.status.conditions[?(@.type=="Ready")].status}`, "pod", pod); ready != "False" {
		n.t.Errorf("without its Role, the pod's condition Ready is %s", ready)
	}
	liveness := n.get("{.spec.containers[0].livenessProbe.httpGet.port}{.spec.containers[0].livenessProbe.httpGet.path}", "pod", pod)
	_, err := n.try("busybox", "wget", "-O-", "http://"+n.addressOf(pod)+":"+liveness)
	must(n.t, err)

	n.kubectl("create", "rolebinding", "worker", "--role", "worker", "--serviceaccount", n.name+":worker")
	n.awaitRollout("worker")
	n.current("no-rights")
	if restarts := n.get("{.status.containerStatuses[0].restartCount}", "pod", pod); restarts != "0" {
		n.t.Errorf("the pod was restarted %s times", restarts)
	}
}

func testCron(n namespace) {
	n.follow(manual.Block(n.t, "guides/kubernetes.md", "highlander cron next"))
	pods := n.kubectl("get", "pods", "--output", "name")

	crontab := n.get("{.data.crontab}", "configmap", "crontab") + "\n# id: added\n@every 2s /usr/bin/report\n"
	patch, err := json.Marshal(map[string]map[string]string{"data": {"crontab": crontab}})
	must(n.t, err)
	n.kubectl("patch", "configmap", "crontab", "--patch", string(patch))
	first := n.current("cron/added")
	if now := n.kubectl("get", "pods", "--output", "name"); now != pods {
		n.t.Errorf("the edit replaced the pods\n%s\nby\n%s", pods, now)
	}
	n.checkStatus(first, "cron")
	n.kubectl("exec", first.Pod, "--", "/bin/sh", "-c", "echo >/tmp/scratch")

	old := n.rollOut("cron")
	n.killAndRecover(n.onNewPod("cron/added", old), "cron")
	n.current("cron/report") // the shipped line, which ticks once a minute

	for _, job := range []string{"cron/added", "cron/report"} {
		var last Run
		for _, run := range n.runs(job) {
			if run.Tick <= last.Tick || run.Token < last.Token {
				n.t.Errorf("%s repeated a tick, or its token fell:\n%s", job, describe(last, run))
			}
			last = run
		}
	}
}

// applyEmbedded applies the example without its anti-affinity, which [TestEmbeddedPlacement] covers.
func (n namespace) applyEmbedded() {
	n.t.Helper()
	n.kubectl("create", "secret", "generic", "embedded", "--from-literal", fmt.Sprintf("key=%x", rand.Text()[:16]))
	n.kubectl("apply", "-k", "testdata/one-machine")
	n.setMinReady("embedded", 5)
}

func testEmbedded(n namespace) {
	n.applyEmbedded()
	n.current("embedded")

	second := n.replaceBehindDNSCache("embedded")
	n.checkStatus(second, "worker")

	third := n.onNewPod("embedded", n.rollOut("embedded"))
	n.kill(third.Pod, "worker")
	n.next(third)
	n.checkOneAtATime("embedded")
}

// replaceBehindDNSCache replaces all pods while the DNS cache has their addresses, so that the new
// ones find nobody, and returns the run that follows. It tries again if the cache expires first.
func (n namespace) replaceBehindDNSCache(name string) Run {
	n.t.Helper()
	const attempts, warning = 4, "nobody answers at an address to join"
	for range attempts {
		n.renewDNSCache(name)
		old := strings.Fields(n.get("{.items[*].metadata.name}", "pods"))
		n.kubectl("delete", "pods", "--all")
		n.onNewPod(name, old)
		n.awaitRollout(name)

		if strings.Contains(n.kubectl("logs", "--selector", "app", "--tail", "-1"), warning) {
			return n.current(name)
		}
		n.t.Logf("no new pod has logged %q", warning)
	}
	n.t.Fatalf("in %d attempts, no pod started while the cache had the old addresses", attempts)
	return Run{}
}

func testElect(n namespace) {
	n.apply("elect")
	n.awaitRollout("web")
	first := n.current("web")
	n.checkStatus(first, "highlander")

	old := n.rollOut("web", "DRAIN_TIME=20s")
	second := n.onNewPod("web", old)

	// The leader hands over because its pod stops, and not because its program no longer answers.
	n.kubectl("delete", "pod", second.Pod, "--wait=false")
	third := n.next(second)
	if logs := n.kubectl("logs", second.Pod, "--container", "highlander"); !strings.Contains(logs, "stopping at a signal") || strings.Contains(logs, "unhealthy") {
		n.t.Errorf("the sidecar did not stop when its program began to drain:\n%s", logs)
	}

	fourth := n.killAndRecover(third, "highlander")
	n.kubectl("delete", "pod", fourth.Pod, "--force", "--grace-period", "0")
	n.next(fourth)
	n.checkOneAtATime("web")
}

// The vendor's image has neither highlander nor a shell.
func testVendorImage(n namespace) {
	n.apply("vendor-image")
	n.setMinReady("vendor", 0)
	n.awaitRollout("vendor")
	first := n.current("vendor")
	n.kubectl("exec", first.Pod, "--container", "vendor", "--", "/highlander/highlander", "status", "--check", "vendor")

	n.killAndRecover(first, "vendor")
	n.checkOneAtATime("vendor")
}

func testMigration(n namespace) {
	n.apply("migration")
	n.awaitRollout("shop")
	n.checkOneAtATime("migrate")
	migrations := n.runs("migrate")
	for pod := range strings.FieldsSeq(n.get("{.items[*].metadata.name}", "pods")) {
		start := n.current(StartOf + pod).From
		if !slices.ContainsFunc(migrations, func(r Run) bool { return r.Pod == pod && r.Until.Before(start) }) {
			n.t.Errorf("%s started at %v, before its migration ended:\n%s", pod, start, describe(migrations...))
		}
	}

	// A migration that fails stops the rollout, and the old replicas stay.
	n.kubectl("patch", "deployment", "shop", "--type", "json", "--patch",
		`[{"op": "add", "path": "/spec/template/spec/initContainers/0/env/-", "value": {"name": "FAILS", "value": "1"}}]`)
	n.await("exit 1;", "get", "pods", "--output", "jsonpath={range .items[*]}exit {.status.initContainerStatuses[0].lastState.terminated.exitCode};{end}")
	if replicas := n.get("{.status.readyReplicas} of {.status.replicas}", "deployment", "shop"); replicas != "3 of 4" {
		n.t.Errorf("after a failed migration, %s replicas are ready", replicas)
	}
}

// checkBudget checks that the example's disruption budget selects its pods.
func (n namespace) checkBudget() {
	n.t.Helper()
	if pods := n.get("{.items[*].status.expectedPods}", "poddisruptionbudgets"); pods != n.get("{.items[*].spec.replicas}", "deployments") {
		n.t.Errorf("the disruption budget expects %q pods, which is not the number of replicas", pods)
	}
}

// checkStatus checks that "highlander status" needs no flags in a pod, and names the holder.
func (n namespace) checkStatus(holder Run, container string) {
	n.t.Helper()
	out := n.kubectl("exec", holder.Pod, "--container", container, "--", "highlander", "status", "--check", holder.Work)
	if !strings.Contains(out, holder.Pod+"#") {
		n.t.Errorf("%s runs on %s, but status prints: %s", holder.Work, holder.Pod, out)
	}
}

// promptRestart is well within the 17 s for which a lease lasts.
const promptRestart = 10 * time.Second

// killAndRecover kills the holder's container, and returns the next run. If the kubelet restarts the
// container promptly, it checks that the lease was freed because its holder was proven dead, and not
// because its TTL ran out.
func (n namespace) killAndRecover(holder Run, container string) Run {
	n.t.Helper()
	killed := time.Now()
	n.kill(holder.Pod, container)
	next := n.next(holder)

	if delay := n.awaitRestart(holder.Pod, container).Sub(killed); delay > promptRestart {
		n.t.Logf("the container was restarted after %v, too late to require a proof of death", delay)
		return next
	}

	// No lease expires this soon, so the quick take-over shows that the death was known. Do not search the log
	// for the proof of death. It may be missing, because the guard can report the death itself, just before the
	// kernel kills the rest of the container.
	if next.From.Sub(killed) < promptRestart {
		return next
	}

	var logs string
	if !poll(func() bool {
		logs, _ = n.tryKubectl("logs", holder.Pod, "--container", container)
		return slices.ContainsFunc(strings.Split(logs, "\n"), func(line string) bool {
			return strings.Contains(line, "peer="+holder.Pod+"#") && strings.Contains(line, "dead=true")
		})
	}) {
		n.t.Errorf("the restarted container did not prove the death of its predecessor:\n%s\n%s", describe(n.runs(holder.Work)...), logs)
	}
	return next
}
