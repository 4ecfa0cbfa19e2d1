//go:build unix

package main

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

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
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, self, args...)
	cmd.Env = append(os.Environ(), asDemo+"=1")
	return cmd
}

// startUntil starts the demo, and returns its first line with a prefix.
func startUntil(t *testing.T, cmd *exec.Cmd, prefix string) string {
	stdout, err := cmd.StdoutPipe()
	suite.Must(t, err)
	suite.Must(t, cmd.Start())

	lines := bufio.NewScanner(stdout)
	for !strings.HasPrefix(lines.Text(), prefix) {
		if !lines.Scan() {
			t.Fatalf("the demo has ended before %q: %v", prefix, cmd.Wait())
		}
	}
	return lines.Text()
}

// page is the URL of the demo's page.
type page string

func startPage(t *testing.T, cmd *exec.Cmd) page {
	return page(strings.Fields(startUntil(t, cmd, "Open "))[1])
}

func (p page) state(t *testing.T) string { return p.get(t, "api/state") }

func (p page) get(t *testing.T, path string) string {
	answer, err := http.Get(string(p) + path)
	suite.Must(t, err)
	body, err := io.ReadAll(answer.Body)
	suite.Must(t, errors.Join(err, answer.Body.Close()))
	if answer.StatusCode != http.StatusOK {
		t.Fatalf("/%s has the status %s", path, answer.Status)
	}
	return string(body)
}

// press presses a button of the oldest node, which is the coordinator.
func (p page) press(t *testing.T, action string) {
	node := regexp.MustCompile(`node-1#\w+`).FindString(p.state(t))
	answer, err := http.PostForm(string(p)+"api/act", url.Values{"node": {node}, "action": {action}})
	suite.Must(t, err)
	suite.Must(t, answer.Body.Close())
	if answer.StatusCode >= http.StatusMultipleChoices {
		t.Fatalf("%s %s: the status is %s", action, node, answer.Status)
	}
}

func TestPageCountsAHolderOnceThatBothSidesOfANetsplitList(t *testing.T) {
	cmd := demoCommand(t, "--ui")
	page := startPage(t, cmd)
	page.get(t, "")
	page.press(t, "cut off")
	if state := page.state(t); strings.Contains(state, "node-1 and node-1") {
		t.Errorf("the state is %s", state)
	}
	suite.Must(t, cmd.Process.Signal(os.Interrupt))
	suite.Must(t, cmd.Wait())
}

func TestCtrlCIsNoFailure(t *testing.T) {
	cmd := demoCommand(t)
	startUntil(t, cmd, "Cutting ")
	suite.Must(t, cmd.Process.Signal(os.Interrupt))
	suite.Must(t, cmd.Wait())
}

func TestFrozenNodeEndsWhenTheDemoIsKilled(t *testing.T) {
	stderr, writeEnd, err := os.Pipe() // the nodes inherit it
	suite.Must(t, err)
	cmd := demoCommand(t, "--ui")
	cmd.Stderr, cmd.SysProcAttr = writeEnd, &syscall.SysProcAttr{Setsid: true}
	page := startPage(t, cmd)
	suite.Must(t, writeEnd.Close())
	page.press(t, "freeze")
	for !strings.Contains(page.state(t), "mailer moved") { // by then, the node has surely stopped
		time.Sleep(100 * time.Millisecond)
	}

	suite.Must(t, cmd.Process.Kill())
	_ = cmd.Wait() // it reports the kill
	suite.Must(t, stderr.SetReadDeadline(time.Now().Add(suite.Timeout)))
	if _, err := io.ReadAll(stderr); err != nil {
		t.Errorf("a node is left: %v", err)
	}
	suite.Must(t, stderr.Close())
}

func TestArgumentIsAUsageError(t *testing.T) {
	cmd := demoCommand(t, "ui")
	output, _ := cmd.CombinedOutput() // the exit code is checked below
	if code := cmd.ProcessState.ExitCode(); code != 2 || !strings.Contains(string(output), `unknown argument "ui"`) {
		t.Errorf("exit code %d, %q", code, output)
	}
}
