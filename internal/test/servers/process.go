// Package servers runs the servers that tests and benchmarks need, each a real one in
// processes of its own, so that a test can kill, freeze and restart it.
package servers

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

// Process is a program that a test starts, kills, freezes and starts again. On Linux it
// also ends with the process that made it. Its methods may be called by one goroutine at
// a time.
type Process struct {
	// Kill is the signal that ends the program at once: SIGKILL, if command sets no other.
	Kill syscall.Signal

	name    string
	dir     string
	command func(*Process) (*exec.Cmd, error)
	ready   func(*Process) bool

	running *exec.Cmd     // nil while it is stopped
	ended   chan struct{} // closed when running has ended
	tasks   chan func()   // for the goroutine that starts the program and waits for its end
}

// patience is how long a server may take to start or to stop.
const patience = 2 * time.Minute

// Start returns a process that is ready. It has an empty directory, in which command puts what
// the program needs. Command is called for each start, and then ready, until it says that the
// program takes requests. Close the process when it is not needed any more.
func Start(name string, command func(*Process) (*exec.Cmd, error), ready func(*Process) bool) (*Process, error) {
	p, err := newProcess(name, command, ready)
	if err != nil {
		return nil, err
	}
	if err := p.Start(); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

func newProcess(name string, command func(*Process) (*exec.Cmd, error), ready func(*Process) bool) (*Process, error) {
	dir, err := os.MkdirTemp("", "highlander-"+name+"-*")
	if err != nil {
		return nil, err
	}
	p := &Process{Kill: syscall.SIGKILL, name: name, dir: dir, command: command, ready: ready, tasks: make(chan func())}
	go p.runTasks()
	return p, nil
}

// runTasks has a thread of its own, because Linux ends a process with the thread that
// started it. It serves all starts until Close: to a test that restarts the process, a new
// goroutine would look like a leak.
func (p *Process) runTasks() {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	for do := range p.tasks {
		do()
	}
}

// File returns the path of a file in the directory of the process.
func (p *Process) File(name string) string { return filepath.Join(p.dir, name) }

// PIDs returns the id of the process, or nothing while it is stopped.
func (p *Process) PIDs() []int {
	if p.running == nil {
		return nil
	}
	return []int{p.running.Process.Pid}
}

// Start starts a process that does not run, and returns when it is ready.
func (p *Process) Start() error {
	if p.running != nil {
		return fmt.Errorf("%s runs already", p.name)
	}
	if err := p.start(); err != nil {
		return fmt.Errorf("start %s: %w", p.name, err)
	}
	if err := p.awaitReady(); err != nil {
		return errors.Join(fmt.Errorf("%s %w; its log ends:\n%s", p.name, err, p.LogTail(4000)), p.Crash())
	}
	return nil
}

func (p *Process) start() error {
	cmd, err := p.command(p)
	if err != nil {
		return err
	}
	if err := checkRelease(p.name, cmd.Path); err != nil {
		return err
	}
	log, err := os.Create(p.File("log"))
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	cmd.Stdout, cmd.Stderr = log, log
	separate(cmd, p.Kill)
	ended, started := make(chan struct{}), make(chan error)
	p.tasks <- func() {
		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait() // its exit code does not matter
			close(ended)
		}
	}
	if err := <-started; err != nil {
		return err
	}
	p.running, p.ended = cmd, ended
	return nil
}

func (p *Process) awaitReady() error {
	for began := time.Now(); time.Since(began) < patience; {
		if p.ready(p) {
			return nil
		}
		select {
		case <-p.ended:
			return errors.New("has ended at once")
		case <-time.After(5*time.Millisecond + min(time.Since(began)/20, 250*time.Millisecond)): // a probe slows the server down
		}
	}
	return fmt.Errorf("is not ready after %v", patience)
}

// Crash ends the process at once, if it runs.
func (p *Process) Crash() error { return p.End(p.Kill) }

// End sends a signal to the process, if it runs, and returns when it has ended.
func (p *Process) End(signal syscall.Signal) error {
	if p.running == nil {
		return nil
	}
	if err := p.Thaw(); err != nil {
		return err
	}
	if err := p.running.Process.Signal(signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("end %s: %w", p.name, err)
	}
	select {
	case <-p.ended:
		p.running = nil
		return nil
	case <-time.After(patience):
		return fmt.Errorf("%s has not ended after %v", p.name, patience)
	}
}

// Restart crashes the process and starts it again.
func (p *Process) Restart() error { return errors.Join(p.Crash(), p.Start()) }

// Freeze stops the process, if it runs, and its direct children: they neither answer nor close a
// connection until Thaw.
func (p *Process) Freeze() error {
	if p.running == nil {
		return nil
	}
	pid := p.running.Process.Pid
	if err := Freeze(pid); err != nil { // first, so that it starts nothing more
		return err
	}
	return Freeze(children(pid)...)
}

// Thaw ends Freeze.
func (p *Process) Thaw() error {
	if p.running == nil {
		return nil
	}
	pid := p.running.Process.Pid
	return Thaw(append(children(pid), pid)...)
}

// logSays returns a function that reports whether the process has written a text since its start.
func logSays(text string) func(*Process) bool {
	return func(p *Process) bool {
		log, err := os.ReadFile(p.File("log"))
		return err == nil && bytes.Contains(log, []byte(text))
	}
}

// LogTail returns the last n bytes, at most, of what the process has written since its start.
func (p *Process) LogTail(n int) string {
	log, _ := os.ReadFile(p.File("log")) // empty if there is none
	return string(log[max(0, len(log)-n):])
}

// Close ends the process at once, if it runs, and removes its directory. Nothing may be
// called after it.
func (p *Process) Close() error {
	err := errors.Join(p.Crash(), os.RemoveAll(p.dir))
	close(p.tasks)
	return err
}

// FreeAddr returns an address, host:port, for a server on the loopback interface. Nobody else
// takes it on Linux, where it has an IP address of its own.
func FreeAddr() string {
	l, err := net.Listen("tcp", net.JoinHostPort(suite.LoopbackIP(), "0"))
	if err != nil {
		panic(err) // no server could listen, either
	}
	defer l.Close()

	// Not the listener's own IP address: a process that is being started may keep the listener open.
	_, port, _ := net.SplitHostPort(l.Addr().String())
	return net.JoinHostPort(suite.LoopbackIP(), port)
}

func init() { // Debian has the programs of PostgreSQL where PATH does not lead
	if _, err := exec.LookPath("postgres"); err == nil {
		return
	}
	debian, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // the pattern is good
	slices.Reverse(debian)                                  // the newest first
	os.Setenv("PATH", strings.Join(append(debian, os.Getenv("PATH")), string(filepath.ListSeparator)))
}

// Need skips the test where the program of a server is not installed, as suite.Need does.
func Need(t testing.TB, program string) {
	t.Helper()
	_, err := exec.LookPath(program)
	suite.Need(t, program, err)
}

// trustingTransport accepts the self-signed certificates of the servers.
var trustingTransport = &http.Transport{
	DisableKeepAlives: true, // no goroutine is left
	TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
}

// isOK reports whether a server answers with 200 within a few seconds.
func isOK(url string) bool {
	client := http.Client{Timeout: 5 * time.Second, Transport: trustingTransport}
	answer, err := client.Get(url)
	if err != nil {
		return false
	}
	_ = answer.Body.Close()
	return answer.StatusCode == http.StatusOK
}
