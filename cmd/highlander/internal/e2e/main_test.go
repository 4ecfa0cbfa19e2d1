package e2e

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"highlander/cmd/highlander/internal/node"
	"highlander/internal/test/suite"
)

const (
	// roleEnv makes this test binary one of roles instead.
	roleEnv = "HIGHLANDER_TEST_ROLE"

	clusterEnv = "HIGHLANDER_CLUSTER"
	stateEnv   = "STATE_DIRECTORY"
)

// roles are the Go programs that tests start beside the command.
var roles = map[string]func(){}

// atEnd is called when all tests have ended.
var atEnd []func()

func TestMain(m *testing.M) {
	if role := roles[os.Getenv(roleEnv)]; role != nil {
		role()
	}
	_ = os.Unsetenv(clusterEnv)         // the name is valid
	_ = os.Unsetenv(stateEnv)           // likewise
	if signal.Ignored(syscall.SIGHUP) { // with nohup, what tests start would ignore it, too
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
	suite.Parallel(6)
	code := m.Run()
	for _, end := range atEnd {
		end()
	}
	removeBinary()
	os.Exit(code)
}

// process is a program that a test has started.
type process struct {
	t      *testing.T
	cmd    *exec.Cmd
	stdout *output
	stderr *output
	ended  chan struct{} // it has ended, and nobody is left who could write
}

// prepare returns a highlander that is not started yet.
func prepare(t *testing.T, args ...string) *process {
	t.Helper()
	suite.NeedCI(t)
	// On a host in another zone, a schedule such as @daily needs --zone. A later value overrides this one.
	if len(args) > 1 && args[0] == "cron" && strings.HasPrefix(args[1], "--") {
		args = slices.Insert(slices.Clone(args), 1, "--zone", "UTC")
	}
	return newProcess(t, binary(t), args)
}

func newProcess(t *testing.T, path string, args []string) *process {
	p := &process{t: t, cmd: exec.Command(path, args...), ended: make(chan struct{})}
	// The race detector makes a program that exits with 0 wait for a second.
	p.cmd.Env = append(os.Environ(), "GORACE="+os.Getenv("GORACE")+" atexit_sleep_ms=0")
	p.stdout, p.stderr = newOutput(t, "stdout"), newOutput(t, "stderr")
	return p
}

// execute runs highlander to its end.
func execute(t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	p := start(t, args...)
	p.await(p.ended, "the command to end")
	return p.cmd.ProcessState.ExitCode(), p.stdout.all(), p.stderr.all()
}

// command runs highlander, which must succeed and print no error.
func command(t *testing.T, args ...string) (stdout string) {
	t.Helper()
	code, stdout, stderr := execute(t, args...)
	if code != 0 || stderr != "" {
		t.Errorf("%q exits with %d and says %q", args, code, stderr)
	}
	return stdout
}

// awaitOutput repeats a read-only subcommand until it exits with code and its standard output has
// all of the parts, and returns that output. A node writes its records one after the other, so a
// single run may see only some of them, even after the test has seen the event by another path.
func awaitOutput(t *testing.T, args []string, code int, parts ...string) (stdout string) {
	t.Helper()
	eventually(t, func() error {
		got, out, stderr := execute(t, args...)
		stdout = out
		missing := slices.DeleteFunc(slices.Clone(parts), func(part string) bool { return strings.Contains(unwrap(stdout), part) })
		if got != code || len(missing) > 0 {
			return fmt.Errorf("%q exits with %d, want %d, and %q is missing in:\n%s%s", args, got, code, missing, stdout, stderr)
		}
		return nil
	})
	return stdout
}

// unwrap joins the long lines that status has wrapped.
func unwrap(text string) string {
	return strings.NewReplacer("\n    ", " ", "\n  |     ", " ").Replace(text)
}

// eventually calls check until it succeeds, and shows its last error on a time-out. The pauses grow,
// since a check may start a process.
func eventually(t *testing.T, check func() error) {
	t.Helper()
	deadline := time.Now().Add(suite.Timeout)
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, 500*time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("gave up waiting: %v", err)
		}
		time.Sleep(pause)
	}
}

// start starts highlander.
func start(t *testing.T, args ...string) *process {
	t.Helper()
	p := prepare(t, args...)
	p.start()
	return p
}

func (p *process) start() {
	p.t.Helper()
	out, err := p.cmd.StdoutPipe()
	must(p.t, err)
	log := io.Reader(strings.NewReader(""))
	if p.cmd.Stderr == nil { // else the test has its own
		log, err = p.cmd.StderrPipe()
		must(p.t, err)
	}
	must(p.t, p.cmd.Start())
	go func() {
		var reading sync.WaitGroup
		reading.Go(func() { p.stdout.read(out) })
		reading.Go(func() { p.stderr.read(log) })
		reading.Wait()   // until the last process that has the pipes is gone
		_ = p.cmd.Wait() // exits checks the code
		close(p.ended)
	}()
	p.t.Cleanup(func() {
		_ = p.cmd.Process.Kill() // it may have ended
		p.await(p.ended, "the process and all it started to end")
		if p.stderr.count("WARNING: DATA RACE") > 0 { // the exit code shows that only in place of 0
			p.t.Errorf("%q has a data race", p.cmd.Args[1:])
		}
		if p.t.Failed() {
			p.t.Logf("%q\n%s%s", p.cmd.Args[1:], p.stdout.all(), p.stderr.all())
		}
	})
}

func (p *process) await(c <-chan struct{}, what string) {
	p.t.Helper()
	select {
	case <-c:
	case <-time.After(suite.Timeout):
		p.t.Fatalf("gave up waiting for %s", what)
	}
}

// exits waits until the process and everything that it started are gone, and
// checks its code.
func (p *process) exits(code int) {
	p.t.Helper()
	p.await(p.ended, "the process and all it started to end")
	if got := p.cmd.ProcessState.ExitCode(); got != code {
		p.t.Errorf("%q exited with %d, not %d", p.cmd.Args[1:], got, code)
	}
}

// signal sends a signal to the process alone.
func (p *process) signal(sig os.Signal) {
	p.t.Helper()
	must(p.t, p.cmd.Process.Signal(sig))
}

// output is what a process writes, line by line.
type output struct {
	t    *testing.T
	name string

	mu    sync.Mutex
	lines []string
	seen  int // by next
	eof   bool
	more  chan struct{} // closed when there is more
}

func newOutput(t *testing.T, name string) *output {
	return &output{t: t, name: name, more: make(chan struct{})}
}

func (o *output) read(r io.Reader) {
	lines := bufio.NewScanner(r)
	for lines.Scan() {
		o.add(lines.Text(), false)
	}
	o.add("", true)
}

func (o *output) add(line string, eof bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.eof = eof; !eof {
		o.lines = append(o.lines, line)
	}
	close(o.more)
	o.more = make(chan struct{})
}

// next waits for the next line with all of the words in it and returns it. The
// lines up to it will not be looked at again.
func (o *output) next(words ...string) string {
	o.t.Helper()
	net := time.After(suite.Timeout)
	for {
		line, found, more := o.take(words)
		switch {
		case found:
			return line
		case more == nil:
			o.t.Fatalf("%s ended without another line with %q:\n%s", o.name, words, o.all())
		}
		select {
		case <-more:
		case <-net:
			o.t.Fatalf("gave up waiting for a line on %s with %q:\n%s", o.name, words, o.all())
		}
	}
}

// nextEach waits for lines with each of the words, which come in any order.
func (o *output) nextEach(words ...string) {
	o.t.Helper()
	for len(words) > 0 {
		line := o.next()
		words = slices.DeleteFunc(words, func(word string) bool { return strings.Contains(line, word) })
	}
}

// has waits for a line with all of the words in it, which may have been written
// before: what several processes have to do with comes in any order.
func (o *output) has(words ...string) {
	o.t.Helper()
	from := &output{t: o.t, name: o.name}
	for net := time.After(suite.Timeout); ; {
		o.mu.Lock()
		from.lines, from.eof, from.more = o.lines, o.eof, o.more
		o.mu.Unlock()
		_, found, more := from.take(words)
		switch {
		case found:
			return
		case more == nil:
			o.t.Fatalf("%s ended without a line with %q:\n%s", o.name, words, o.all())
		}
		select {
		case <-more:
		case <-net:
			o.t.Fatalf("gave up waiting for a line on %s with %q:\n%s", o.name, words, o.all())
		}
	}
}

// take is next without the waiting; more is nil at the end.
func (o *output) take(words []string) (line string, found bool, more <-chan struct{}) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.seen < len(o.lines) {
		line := o.lines[o.seen]
		o.seen++
		if !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(line, word) }) {
			return line, true, nil
		}
	}
	if o.eof {
		return "", false, nil
	}
	return "", false, o.more
}

// all returns everything that was written up to now.
func (o *output) all() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.lines) == 0 {
		return ""
	}
	return strings.Join(o.lines, "\n") + "\n"
}

// count returns how many of the lines up to now have word in them.
func (o *output) count(word string) int { return strings.Count(o.all(), word) }

// clusterURLs returns the URLs of n nodes that form a cluster of their own.
func clusterURLs(t *testing.T, n int) []string {
	t.Helper()
	addrs := freeAddrs(t, n)
	urls := make([]string, n)
	for i, addr := range addrs {
		urls[i] = fmt.Sprintf("gossip://%s?label=%s&name=node-%d&join=%s", addr, label(t), i+1, strings.Join(addrs, ","))
	}
	return urls
}

// alone is the URL of a cluster of one.
const alone = "gossip://127.0.0.1:0"

// label returns a label for the cluster of a test.
func label(t *testing.T) string {
	return fmt.Sprintf("%s-%d", strings.ReplaceAll(t.Name(), "/", "-"), os.Getpid())
}

// freeAddrs returns addresses on loopback whose ports are free, TCP and UDP.
func freeAddrs(t *testing.T, n int) []string {
	t.Helper()
	ip := suite.LoopbackIP()
	var addrs []string
	for len(addrs) < n {
		tcp, err := net.Listen("tcp", ip+":0")
		must(t, err)
		defer func() { _ = tcp.Close() }()
		udp, err := net.ListenPacket("udp", tcp.Addr().String())
		if err != nil {
			continue
		}
		defer func() { _ = udp.Close() }()
		addrs = append(addrs, tcp.Addr().String())
	}
	return addrs
}

// readEvents returns what --events has written to a file, each line of which
// must be an event.
func readEvents(t *testing.T, file string) []node.EventLine {
	t.Helper()
	text, err := os.ReadFile(file)
	must(t, err)
	var events []node.EventLine
	for line := range bytes.Lines(text) {
		var e node.EventLine
		lines := json.NewDecoder(bytes.NewReader(line))
		lines.DisallowUnknownFields()
		if err := lines.Decode(&e); err != nil {
			t.Fatalf("%s: %q: %v", file, line, err)
		}
		events = append(events, e)
	}
	return events
}

func kinds(events []node.EventLine) string {
	var names []string
	for _, e := range events {
		names = append(names, e.Event)
	}
	return strings.Join(names, " ")
}

// writeFile makes a file in a directory of the test's own.
func writeFile(t *testing.T, name, text string, mode os.FileMode) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), name)
	must(t, os.WriteFile(path, []byte(text), mode))
	must(t, os.Chmod(path, mode))
	return path
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, os.ErrNotExist)
}

var must = suite.Must
