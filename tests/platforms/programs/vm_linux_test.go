package programs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"highlander/internal/test/cgroups"
	"highlander/internal/test/suite"
)

// unitLimits are what systemd sets for MemoryMax=512M and CPUQuota=200%. The machine has 4 GB and
// four processors.
var unitLimits = map[string]string{"memory.max": "512M", "cpu.max": "200000 100000"}

const exceedMemory = "dd if=/dev/zero of=/dev/null bs=600M count=1"

var limitedPrograms = []program{
	{"Java limits", `java Probe limits`, `12\d MB, 2 CPUs\n`},
	{"Java with 60 MB", `java Probe churn`, "finished\n"},
	// Node finds the limits of cgroup v2 only with libuv 1.45 or later, which Debian 12 lacks.
	{"Node heap", `node -p 'v8.getHeapStatistics().heap_size_limit >> 20'`, `\d+\n`},
	{"GOMAXPROCS", `maxprocs`, "2\n"},
	{"too much memory", exceedMemory + ` || echo $?`, "137\n"},
}

// TestCgroupV2 has all cases that need the virtual machine, so that it boots only once.
func TestCgroupV2(t *testing.T) {
	const vm = "../../tools/vm/run.sh"
	nodeTests := filepath.Join(bin, "node.test")
	if !inSandbox {
		suite.NeedSoak(t)
		if output, err := exec.Command(vm, "--check").CombinedOutput(); err != nil {
			suite.Need(t, "vm", fmt.Errorf("%w: %s", err, output))
		}
		build("go", "test", "-c", "-vet=off", "-tags", "ci", "-o", nodeTests, "../../../cmd/highlander/internal/node")
	}
	if !enterSandbox(t, vm) {
		return
	}

	for _, p := range limitedPrograms {
		for _, a := range []account{root, plain} {
			t.Run(p.name+"/"+a.name, func(t *testing.T) {
				p.compare(t, func(t *testing.T) *host { return newUnit(t, a, unitLimits) })
			})
		}
	}

	for _, c := range []struct {
		name       string
		limits     map[string]string
		wantCgroup bool
	}{
		{"no limit", nil, true},
		{"pids.max", map[string]string{"pids.max": "1000"}, true},
		{"memory.max", map[string]string{"memory.max": "512M"}, false},
		{"memory.high", map[string]string{"memory.high": "512M"}, false},
		{"cpu.max", map[string]string{"cpu.max": "200000 100000"}, false},
	} {
		t.Run("cgroup of the command/"+c.name, func(t *testing.T) {
			h := newUnit(t, plain, c.limits)
			node := h.serve("cat /proc/self/cgroup")
			node.wait()
			below, inUnit := strings.CutPrefix(node.output(), "0::/"+filepath.Base(h.cgroup))
			if hasCgroup := below != "\n"; !inUnit || hasCgroup != c.wantCgroup {
				t.Errorf("the node is in %s, and the command in %q", h.cgroup, node.output())
			}
		})
	}

	t.Run("OOM report", func(t *testing.T) {
		node := newUnit(t, plain, unitLimits).serve("exec " + exceedMemory)
		if code := node.wait(); code != 137 || !strings.Contains(node.log(), "the command ran out of memory (OOM kill)") {
			t.Errorf("the node has exited with %d, want 137 and a report of the OOM kill", code)
		}
	})

	t.Run("CPU files", func(t *testing.T) {
		const test = "TestRemedyNamesARealCPULimit"
		output, err := exec.Command(nodeTests, "-test.v", "-test.run", test).CombinedOutput()
		if err != nil || !strings.Contains(string(output), "--- PASS: "+test) {
			t.Errorf("%s has not passed: %v\n%s", test, err, output)
		}
	})
}

// newUnit returns a host whose processes start in a new cgroup, which is delegated to the account as
// with systemd's Delegate=yes.
func newUnit(t *testing.T, a account, limits map[string]string) *host {
	t.Helper()
	group, err := cgroups.NewV2(limits)
	must(t, err)
	t.Cleanup(func() { must(t, group.Close()) })
	for _, name := range []string{".", "cgroup.procs", "cgroup.subtree_control", "cgroup.threads"} {
		must(t, os.Chown(filepath.Join(group.Dir(), name), a.uid, -1))
	}

	h := newHost(t, a)
	h.cgroup = group.Dir()
	return h
}
