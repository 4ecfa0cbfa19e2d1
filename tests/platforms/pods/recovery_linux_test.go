package pods

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

var kills = flag.Int("kills", 0, "measure the recovery after so many kills of the holder's container")

// TestRecoveryTime measures for how long the work is down after SIGKILL of the holder's container,
// under "highlander run" and under client-go's leader election. Both run the same command.
func TestRecoveryTime(t *testing.T) {
	if *kills == 0 {
		t.Skip("this is a measurement: make bench-pods runs it")
	}
	peer := filepath.Join(t.TempDir(), "elector")
	// Without cgo it would be static too, but all of client-go would have to be compiled once more.
	runCommand(t, exec.Command("go", "build", "-ldflags", "-s -w -linkmode external -extldflags -static", "-o", peer, "../../../bench/elector"))

	n := startCluster(t).newNamespace(t, "recovery")
	runCommand(t, exec.Command("./cluster.sh", "load", n.dir, "registry.example/elector:1", peer))
	n.apply("worker")
	n.setMinReady("worker", 0)
	n.kubectl("apply", "-f", "testdata/client-go.yaml")

	contenders := []string{"worker", "client-go"}
	down, starting := map[string][]time.Duration{}, map[string][]time.Duration{}
	for range *kills {
		for _, work := range contenders {
			stopped, restarted, resumed := n.measureKill(work)
			down[work] = append(down[work], resumed.Sub(stopped))
			starting[work] = append(starting[work], resumed.Sub(restarted))
		}
	}

	// The kubelet looks for dead containers once a second, which is most of the first figure's spread.
	for _, work := range contenders {
		t.Logf("%s: down for %s; after the kubelet began the restart, %s", work, summarize(down[work]), summarize(starting[work]))
	}
}

// measureKill kills the holder's container. It returns when the work stopped, when the kubelet
// began to restart the container, and when the work resumed.
func (n namespace) measureKill(work string) (stopped, restarted, resumed time.Time) {
	n.awaitRollout(work)
	holder := n.current(work)
	n.kill(holder.Pod, "worker")
	next := n.next(holder)
	runs := n.runs(work)
	restarted = n.lastStart(holder.Pod, "worker")

	// The kubelet would delay the next restart of this container.
	n.kubectl("delete", "pod", holder.Pod)
	if next.Pod == holder.Pod {
		n.next(next)
	}
	return runs[len(runs)-2].Until, restarted, next.From
}

// lastStart returns when the kubelet last created a termination log for a container, as it does
// before each start. The pod's status has only whole seconds.
func (n namespace) lastStart(pod, container string) time.Time {
	logs, err := os.Stat(filepath.Join(n.dir, "lib/kubelet/pods", n.get("{.metadata.uid}", "pod", pod), "containers", container))
	must(n.t, err)
	return logs.ModTime()
}

func summarize(times []time.Duration) string {
	slices.Sort(times)
	return fmt.Sprintf("%.2f s (%.2f to %.2f)", times[len(times)/2].Seconds(), times[0].Seconds(), times[len(times)-1].Seconds())
}

func runCommand(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, out)
	}
}
