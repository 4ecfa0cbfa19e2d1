package pods

import (
	"flag"
	"slices"
	"testing"
	"time"
)

// In these tests the namespace, the Deployment, the Service and the id have the same name.

func testService(n namespace) {
	var first, second Run
	n.countFailures("the first deploy", func() { first = n.deployService("service") })
	n.checkStatus(first, "api")

	n.countFailures("a bad release", func() {
		back := n.checkBadReleaseStalls("api", "api") // the next try may move the work on
		n.awaitRun(AnswerOf+"api", "after the first try", func(r Run) bool { return r.Token >= back.Token })
	})
	n.countFailures("the rollback", func() { n.checkServiceReaches(n.rollBack("api")) })
	n.countFailures("a good release", func() {
		second = n.checkGoodReleaseMovesOnce("api")
		n.checkServiceReaches(second)
	})

	third := n.killAndRecover(second, "api")
	n.checkServiceReaches(third)

	n.checkSlowServerIsPublishedLate()
	n.checkOneAtATime("api")
	n.checkOneAtATime(AnswerOf + "api")
}

// checkSlowServerIsPublishedLate rolls out a server that needs 8 s to listen.
func (n namespace) checkSlowServerIsPublishedLate() {
	n.t.Helper()
	old := n.podsOf(n.name)
	n.release(n.name, "LISTEN_AFTER=8s")
	slow := n.onNewPod(n.name, old)
	address := n.addressOf(slow.Pod)
	if !poll(func() bool { return n.endpoints() == address }) {
		n.t.Fatalf("the Service never got the address of %s", slow.Pod)
	}
	if after := time.Since(slow.From); after < 7*time.Second {
		n.t.Errorf("the Service had the address %v after the server's start", after)
	}
	n.checkServiceReaches(slow)
}

func testElectService(n namespace) {
	first := n.deployService("elect-service")
	n.checkStatus(first, "highlander")

	n.countFailures("a good release", func() {
		old := n.rollOut("gateway")
		n.checkServiceReaches(n.onNewPod("gateway", old))
	})
	n.checkServiceReaches(n.killAndRecover(n.current("gateway"), "highlander"))
	n.checkOneAtATime("gateway")
}

// deployService applies an example and a client of its Service, and returns the first run.
func (n namespace) deployService(example string) Run {
	n.t.Helper()
	n.apply(example)
	n.setMinReady(n.name, 0)
	n.kubectl("apply", "-f", "testdata/client.yaml")
	n.awaitRollout(n.name)
	first := n.current(n.name)
	n.checkServiceReaches(first)
	return first
}

// checkServiceReaches checks that a holder answers the client, and is the only endpoint.
func (n namespace) checkServiceReaches(holder Run) {
	n.t.Helper()
	n.awaitRun(AnswerOf+n.name, "from "+holder.Pod, func(r Run) bool {
		return r.Pod == holder.Pod && (r.Token == holder.Token || r.Token == 0) // web has no token
	})
	if endpoints, want := n.endpoints(), n.addressOf(holder.Pod); endpoints != want {
		n.t.Errorf("the endpoints are %q, and the holder is at %s", endpoints, want)
	}
}

// endpoints returns the addresses of the Service.
func (n namespace) endpoints() string {
	n.t.Helper()
	return n.get("{.items[*].endpoints[*].addresses[*]}", "endpointslices", "--selector", "kubernetes.io/service-name="+n.name)
}

// countFailures calls step, and logs how many of the client's requests failed meanwhile, and for how
// long none was answered between two holders. Both depend on the machine's load, so no test limits them.
func (n namespace) countFailures(name string, step func()) {
	n.t.Helper()
	start := time.Now()
	step()
	failures := slices.DeleteFunc(n.runs(FailureOf+n.name), func(r Run) bool { return r.From.Before(start) })
	var gaps time.Duration
	answers := n.runs(AnswerOf + n.name)
	for i := 1; i < len(answers); i++ {
		if answers[i].From.After(start) {
			gaps += answers[i].From.Sub(answers[i-1].Until)
		}
	}
	n.t.Logf("%s: %d requests failed in %.0f s, at 50 a second; no answer for %.2f s", name, len(failures), time.Since(start).Seconds(), gaps.Seconds())
	for _, f := range failures[:min(len(failures), 5)] {
		n.t.Logf("after %.2f s, %s", f.From.Sub(start).Seconds(), f.Tick)
	}
}

var handOvers = flag.Int("hand-overs", 0, "measure the gap in a Service's answers at so many hand-overs")

// TestHandOverGap measures the time from the last answer of a holder whose pod is deleted to the
// first answer of its successor.
func TestHandOverGap(t *testing.T) {
	if *handOvers == 0 {
		t.Skip("this is a measurement: make bench-pods runs it")
	}
	c := startCluster(t)
	for name, example := range map[string]string{"api": "service", "gateway": "elect-service"} {
		n := c.newNamespace(t, name)
		holder := n.deployService(example)

		var gaps []time.Duration
		n.countFailures(example, func() {
			for range *handOvers {
				time.Sleep(2 * time.Second) // kube-proxy would delay a change that closely follows another
				n.kubectl("delete", "pod", holder.Pod)
				holder = n.next(holder)
				n.checkServiceReaches(holder)
				n.awaitRollout(name)

				answers := n.runs(AnswerOf + name)
				gaps = append(gaps, answers[len(answers)-1].From.Sub(answers[len(answers)-2].Until))
			}
		})
		t.Logf("%s: no answer for %s", example, summarize(gaps))
		n.kubectl("delete", "pod", "client")
	}
}
