//go:build unix

package compat

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

const (
	// childEnv makes the test binary the child of "highlander run". It names a directory
	// that all children of a cluster share.
	childEnv = "HIGHLANDER_TEST_COMPAT_CHILD"

	jobID = "job"
)

// runChild appends a line to the file "starts", and holds a lock until it has stopped. The line
// says whether the lock was free: if not, two children overlap.
func runChild(dir string) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	starts, err := os.OpenFile(filepath.Join(dir, "starts"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = starts.Close() }()
	alone := syscall.Flock(int(starts.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil
	if _, err := fmt.Fprintln(starts, os.Getenv("HIGHLANDER_ID"), os.Getenv("HIGHLANDER_NODE"), os.Getenv("HIGHLANDER_TOKEN"), alone); err != nil {
		log.Fatal(err)
	}

	<-ctx.Done()
	time.Sleep(100 * time.Millisecond) // a successor that does not wait finds the lock taken
}

// childStart is a line that runChild wrote.
type childStart struct {
	name  string // of the node, without its random part
	token uint64
	alone bool
}

func readStarts(t *testing.T, dir string) []childStart {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "starts"))
	if os.IsNotExist(err) {
		return nil
	}
	must(t, err)

	var starts []childStart
	for line := range strings.Lines(string(text)) {
		if !strings.HasSuffix(line, "\n") {
			break // it is being written
		}
		var s childStart
		if _, err := fmt.Sscanf(line, jobID+" %s %d %t", &s.name, &s.token, &s.alone); err != nil {
			t.Fatalf("a child wrote %q: %v", line, err)
		}
		s.name, _, _ = strings.Cut(s.name, "#")
		starts = append(starts, s)
	}
	return starts
}

// process is a running command. It is stopped at the end of the test, and its log is shown if
// the test has failed.
type process struct {
	outputFile // its standard output and standard error

	cmd   *exec.Cmd
	ended chan struct{}
}

// start starts the release's command.
func (r *release) start(t *testing.T, args ...string) *process {
	t.Helper()
	return r.startBinary(t, r.binary(t), args...)
}

// startWith is start with one more environment variable, given as NAME=VALUE.
func (r *release) startWith(t *testing.T, variable string, args ...string) *process {
	t.Helper()
	return r.startBinary(t, "env", append([]string{variable, r.binary(t)}, args...)...)
}

func (r *release) startBinary(t *testing.T, binary string, args ...string) *process {
	t.Helper()
	logFile, err := os.Create(filepath.Join(t.TempDir(), "log"))
	must(t, err)
	defer func() { _ = logFile.Close() }()

	p := &process{cmd: exec.Command(binary, args...), outputFile: outputFile{logFile.Name()}, ended: make(chan struct{})}
	p.cmd.Stdout = logFile
	p.cmd.Stderr = logFile
	must(t, p.cmd.Start())
	go func() {
		_ = p.cmd.Wait() // ProcessState has the result
		close(p.ended)
	}()

	t.Cleanup(func() {
		p.stop(t, syscall.SIGTERM)
		if t.Failed() {
			text, _ := os.ReadFile(p.path)
			t.Logf("log of %s %.200q:\n%s", r.name, args, text)
		}
	})
	return p
}

// startNode starts "highlander run" with runChild as its command.
func (r *release) startNode(t *testing.T, url, dir string, flags ...string) *process {
	t.Helper()
	self, err := os.Executable()
	must(t, err)
	args := append([]string{"run", "--id", jobID, "--cluster", url}, flags...)
	return r.start(t, append(args, "--", "env", childEnv+"="+dir, "GORACE=atexit_sleep_ms=0", self)...)
}

// run runs the command to its end and returns its standard output.
func (r *release) run(t *testing.T, args ...string) (string, error) {
	t.Helper()
	return output(".", r.binary(t), args...)
}

// awaitText waits until the output of the process contains a phrase.
func (p *process) awaitText(t *testing.T, phrase string) {
	t.Helper()
	eventually(t, "the output of "+p.cmd.Path, func() error {
		text, err := os.ReadFile(p.path)
		if err == nil && !strings.Contains(string(text), phrase) {
			return fmt.Errorf("%q is missing", phrase)
		}
		return err
	})
}

// stop sends a signal and returns the exit code.
func (p *process) stop(t *testing.T, signal syscall.Signal) int {
	t.Helper()
	_ = p.cmd.Process.Signal(signal) // it may have ended
	return p.wait(t)
}

func (p *process) wait(t *testing.T) int {
	t.Helper()
	select {
	case <-p.ended:
	case <-time.After(suite.Timeout):
		t.Errorf("%s does not end", p.cmd)
		_ = p.cmd.Process.Kill()
		<-p.ended
	}
	return p.cmd.ProcessState.ExitCode()
}
