package suite

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// RunIsolated is like [IsolateNetwork], for a test whose nodes run inside the test process. It runs the test
// again in a new process that has a network of its own, waits for that process, and returns true. In the new
// process it returns false, and the caller goes on with the test.
func RunIsolated(t *testing.T) (isDone bool) {
	t.Helper()
	const isolatedEnv = "HIGHLANDER_TEST_ISOLATED"
	if os.Getenv(isolatedEnv) != "" {
		return false
	}

	IsolateNetwork(t)
	self := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$")
	self.Env = append(os.Environ(), isolatedEnv+"=1")
	if output, err := self.CombinedOutput(); err != nil || !strings.Contains(string(output), "--- PASS: "+t.Name()) {
		t.Errorf("the isolated test has not passed: %v\n%s", err, output)
	}
	return true
}
