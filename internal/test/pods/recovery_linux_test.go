package pods

import (
	"flag"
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
	n.kubectl("apply", "-f", "testdata/client-go.yaml")

	contenders := []string{"worker", "client-go"}
	down := map[string][]time.Duration{}
	for range *kills {
		for _, work := range contenders {
			down[work] = append(down[work], n.measureKill(work))
		}
	}

	for _, work := range contenders {
		times := slices.Sorted(slices.Values(down[work]))
		t.Logf("%s: median %v, all %v", work, times[len(times)/2], times)
	}
}

// measureKill returns the time between the last work before a kill and the first after it.
func (n namespace) measureKill(work string) time.Duration {
	n.awaitRollout(work)
	holder := n.current(work)
	n.kill(holder.Pod, "worker")
	next := n.next(holder)
	runs := n.runs(work)
	down := next.From.Sub(runs[len(runs)-2].Until)

	// The kubelet would delay the next restart of this container.
	n.kubectl("delete", "pod", holder.Pod)
	if next.Pod == holder.Pod {
		n.next(next)
	}
	return down.Round(10 * time.Millisecond)
}

func runCommand(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, out)
	}
}
