//go:build unix

package main

import (
	"bufio"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

// asDemo makes the test binary, and the nodes that it starts, run main.
const asDemo = "HIGHLANDER_TEST_AS_DEMO"

func TestMain(m *testing.M) {
	if os.Getenv(asDemo) != "" {
		main()
		return
	}
	m.Run()
}

func demoCommand(t *testing.T, args ...string) *exec.Cmd {
	suite.NeedCI(t)
	self, err := os.Executable()
	suite.Must(t, err)
	cmd := exec.CommandContext(t.Context(), self, args...)
	cmd.Env = append(os.Environ(), asDemo+"=1")
	return cmd
}

func TestPageIsServedUntilCtrlC(t *testing.T) {
	cmd := demoCommand(t, "--ui")
	stdout, err := cmd.StdoutPipe()
	suite.Must(t, err)
	suite.Must(t, cmd.Start())

	lines := bufio.NewScanner(stdout)
	for !strings.HasPrefix(lines.Text(), "Open ") {
		if !lines.Scan() {
			t.Fatalf("the demo has ended without an address: %v", cmd.Wait())
		}
	}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, strings.Fields(lines.Text())[1], nil)
	suite.Must(t, err)
	answer, err := http.DefaultClient.Do(request)
	suite.Must(t, err)
	suite.Must(t, answer.Body.Close())
	if answer.StatusCode != http.StatusOK {
		t.Errorf("the page has the status %s", answer.Status)
	}

	suite.Must(t, cmd.Process.Signal(os.Interrupt))
	suite.Must(t, cmd.Wait())
}

func TestArgumentIsAUsageError(t *testing.T) {
	cmd := demoCommand(t, "ui")
	output, _ := cmd.CombinedOutput() // the exit code is checked below
	if code := cmd.ProcessState.ExitCode(); code != 2 || !strings.Contains(string(output), `unknown argument "ui"`) {
		t.Errorf("exit code %d, %q", code, output)
	}
}
