package examples

import (
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

// Requests come in all the time, while the replica that answers them is killed again and
// again. All of them are answered.
func TestForwardLosesNoRequest(t *testing.T) {
	if _, err := exec.LookPath("curl"); err != nil {
		suite.Need(t, "curl", err)
	}
	t.Parallel()
	binary := filepath.Join(t.TempDir(), "forward")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", binary, "./forward").CombinedOutput(); err != nil {
		t.Fatalf("build the example: %v\n%s", err, out)
	}
	runtime.LockOSThread() // for good, so the thread and its network end with the test
	isolate(t)
	replicas := map[int]*process{} // by number of the process
	run := func(n int) {
		p := start(t, func(string) {}, "", binary, "-public", fmt.Sprint("127.0.0.1:", 8000+n), "-private", fmt.Sprint("127.0.0.1:", 9000+n))
		replicas[p.cmd.Process.Pid] = p
	}
	// The replicas wait for the child in the order in which they join, and listen once they have joined.
	for n := 1; n <= 3; n++ {
		run(n)
		eventually(t, func() error {
			conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", 8000+n))
			if err != nil {
				return err
			}
			return conn.Close()
		})
	}

	answers := make(chan string, 100)
	const requests = 5000
	load := start(t, func(line string) { answers <- line }, "", "curl", "--silent", "--show-error", "--fail",
		"--retry", "60", "--retry-connrefused", "--retry-delay", "1",
		fmt.Sprintf("http://127.0.0.1:8003/?[1-%d]", requests)) // the last replica is not killed
	next, kills := 4, 0
	for got := range requests {
		var pid int
		select {
		case line := <-answers:
			if _, err := fmt.Sscanf(line[strings.LastIndex(line, " ")+1:], "%d", &pid); err != nil {
				t.Fatalf("the answer is %q", line)
			}
		case <-time.After(patience):
			t.Fatalf("request %d is not answered", got+1)
		}
		if got%1000 == 500 && kills < 2 { // after the second kill the third replica may be the one
			replicas[pid].end(t, syscall.SIGKILL)
			run(next)
			next, kills = next+1, kills+1
		}
	}
	<-load.ended
	if code := load.cmd.ProcessState.ExitCode(); code != 0 {
		t.Errorf("curl has ended with %d", code)
	}
}
