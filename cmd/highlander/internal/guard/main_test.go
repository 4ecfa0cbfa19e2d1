//go:build linux

package guard

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"highlander/cmd/highlander/internal/workdir"
	"highlander/internal/sys/proc"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

// The tests run real processes: this binary is highlander, guard and command in
// turn.
const (
	commandMode    = "__command"
	highlanderMode = "__highlander"

	noCgroupEnv      = "HIGHLANDER_TEST_NO_CGROUP"      // set: there is no room for a cgroup
	shortDeadlineEnv = "HIGHLANDER_TEST_SHORT_DEADLINE" // see withShortDeadline
)

func TestMain(m *testing.M) {
	if os.Getenv(noCgroupEnv) != "" {
		cgroupRoots = nil
	}
	Main(openLeaseStore)
	if len(os.Args) > 1 {
		switch os.Args[1] {
		case commandMode:
			commandProcess{}.run(os.Args[2:])
			os.Exit(0)
		case highlanderMode:
			highlanderMain()
			os.Exit(0)
		}
	}
	// With -race every process would sleep for a second before it exits.
	os.Setenv("GORACE", os.Getenv("GORACE")+" atexit_sleep_ms=0")
	suite.AllNeedCI()
	suite.Parallel(8)
	os.Exit(m.Run())
}

// listener is where the processes of a command report. Each holds its connection
// open until it ends, so the end of the connection proves the end of the process.
type listener struct {
	path   string
	joined chan *member
}

// member is a process that has connected to a listener.
type member struct {
	pid   int
	conn  net.Conn
	lines *bufio.Scanner
}

func newListener(t testing.TB) *listener {
	t.Helper()
	dir, err := os.MkdirTemp("", "listener") // t.TempDir is too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	l := &listener{path: filepath.Join(dir, "s"), joined: make(chan *member, 1024)}
	ln, err := net.Listen("unix", l.path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			// A process that this test fails to end ends with its connection.
			t.Cleanup(func() { conn.Close() })
			m := &member{conn: conn, lines: bufio.NewScanner(conn)}
			if m.lines.Scan() {
				m.pid, _ = strconv.Atoi(m.lines.Text())
				l.joined <- m
			}
		}
	}()
	return l
}

// wait returns the next n processes to join.
func (l *listener) wait(t testing.TB, n int) []*member {
	t.Helper()
	timeout := time.After(suite.Timeout)
	var all []*member
	for range n {
		select {
		case m := <-l.joined:
			all = append(all, m)
		case <-timeout:
			t.Fatalf("%d of %d processes joined", len(all), n)
		}
	}
	return all
}

// next returns the next line that the process reports.
func (m *member) next(t testing.TB) string {
	t.Helper()
	_ = m.conn.SetReadDeadline(time.Now().Add(suite.Timeout))
	if !m.lines.Scan() {
		t.Fatalf("process %d reported nothing: %v", m.pid, m.lines.Err())
	}
	return m.lines.Text()
}

// waitEnd returns when the process has ended.
func (m *member) waitEnd(t testing.TB) {
	t.Helper()
	_ = m.conn.SetReadDeadline(time.Now().Add(suite.Timeout))
	for m.lines.Scan() {
	}
	if err := m.lines.Err(); err != nil && !strings.Contains(err.Error(), "reset by peer") {
		t.Fatalf("process %d did not end: %v", m.pid, err)
	}
}

// mustBeGone fails the test unless the process has ended by now.
func (m *member) mustBeGone(t testing.TB) {
	t.Helper()
	if lives(m.pid) {
		t.Errorf("process %d is still there", m.pid)
	}
}

func lives(pid int) bool {
	p, ok := proc.Read(pid)
	return ok && p.State != 'Z'
}

func waitEnd(t testing.TB, members []*member) {
	t.Helper()
	for _, m := range members {
		m.waitEnd(t)
	}
}

func mustBeGone(t testing.TB, members []*member) {
	t.Helper()
	for _, m := range members {
		m.mustBeGone(t)
	}
}

// command returns a Command that does what words say: see commandProcess. Stopping it
// with anything but SIGTERM takes longer than a test may.
func (l *listener) command(t testing.TB, words ...string) Command {
	t.Helper()
	return Command{
		Path:     executable(t),
		Args:     append([]string{"command", commandMode}, words...),
		Env:      append(os.Environ(), "LISTENER="+l.path),
		Shutdown: 10 * suite.Timeout,
	}
}

func executable(t testing.TB) string {
	t.Helper()
	path, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// aTree is four processes: a main one, two children and a grandchild.
var aTree = []string{"fork", "fork", "join", "hold"}

// commandProcess is a process of a command.
type commandProcess struct {
	conn     net.Conn
	isParent bool // of the last fork
}

// run carries out one word after the other.
func (p commandProcess) run(words []string) {
	for i, word := range words {
		verb, number, _ := strings.Cut(word, ":")
		n, _ := strconv.Atoi(number)
		switch verb {
		case "fork": // the child carries out the rest of the words too
			p.fork(words[i+1:], nil)
			p.isParent = true
		case "fork-setsid":
			p.fork(words[i+1:], &syscall.SysProcAttr{Setsid: true})
			p.isParent = true
		case "fork-daemon": // its parent exits
			p.fork(append([]string{"fork-setsid", "parent-exit:0"}, words[i+1:]...), &syscall.SysProcAttr{Setsid: true})
		case "parent-exit":
			if p.isParent {
				os.Exit(n)
			}
		case "parent-wait":
			if p.isParent {
				_, _ = syscall.Wait4(-1, nil, 0, nil)
				os.Exit(0)
			}
		case "fork-when-told": // the children carry out the rest of the words
			told := make(chan os.Signal, 16)
			signal.Notify(told, syscall.SIGUSR1)
			p.report("listening")
			for range told {
				p.report(strconv.Itoa(p.fork(words[i+1:], nil)))
			}
		case "fork-hop":
			p.fork([]string{"hop"}, &syscall.SysProcAttr{Setsid: true})
		case "hop":
			p.hop()
		case "join":
			p.join()
		case "setsid-when-told":
			_, _ = p.conn.Read(make([]byte, 1))
			if _, err := syscall.Setsid(); err != nil {
				panic(err)
			}
		case "trace":
			p.report(fmt.Sprint(unix.PtraceSeize(n)))
		case "become-root":
			if err := syscall.Setuid(0); err != nil {
				panic(err)
			}
		case "unmark": // as su does
			if err := unix.Setrlimit(unix.RLIMIT_LOCKS, &unix.Rlimit{Cur: unix.RLIM_INFINITY, Max: unix.RLIM_INFINITY}); err != nil {
				panic(err)
			}
		case "ignore-term":
			signal.Ignore(syscall.SIGTERM)
		case "report-signals":
			p.reportSignals()
		case "report-fds":
			p.report(strings.Join(openFiles(), " "))
		case "report-stdin":
			stdin, _ := os.Readlink("/proc/self/fd/0")
			p.report(stdin)
		case "exit":
			os.Exit(n)
		case "hold": // until the test is over
			_, _ = p.conn.Read(make([]byte, 1))
			os.Exit(0)
		default:
			panic("unknown word " + word)
		}
	}
}

func (p *commandProcess) fork(words []string, attr *syscall.SysProcAttr) (pid int) {
	child := exec.Command("/proc/self/exe", append([]string{commandMode}, words...)...)
	child.Stdin, child.Stdout, child.Stderr, child.SysProcAttr = os.Stdin, os.Stdout, os.Stderr, attr
	if err := child.Start(); err != nil {
		panic(err)
	}
	return child.Process.Pid
}

// hop joins, forks into a new session and exits, and so does the child, for as
// long as the test goes on.
func (p *commandProcess) hop() {
	p.join()
	p.fork([]string{"hop"}, &syscall.SysProcAttr{Setsid: true})
	os.Exit(0)
}

func (p *commandProcess) join() {
	conn, err := net.Dial("unix", os.Getenv("LISTENER"))
	if err != nil {
		os.Exit(99) // the test is over
	}
	p.conn = conn
	p.report(strconv.Itoa(os.Getpid()))
}

func (p *commandProcess) report(line string) { fmt.Fprintln(p.conn, line) }

func (p *commandProcess) reportSignals() {
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, reported...)
	go func() {
		for sig := range signals {
			p.report(sig.String())
		}
	}()
	p.report("listening")
}

var reported = []os.Signal{syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH, syscall.SIGQUIT, syscall.SIGTERM}

// openFiles names what a process inherited beside its standard streams; what
// the Go runtime opened since is marked close-on-exec.
func openFiles() []string {
	found := []string{}
	for fd := 3; fd < 1024; fd++ {
		if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err == nil && flags&unix.FD_CLOEXEC == 0 {
			name, _ := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", fd))
			found = append(found, name)
		}
	}
	return found
}

// highlander is a process that runs a command under a guard and ends when that
// has ended.
type highlander struct {
	cmd     *exec.Cmd
	guard   int
	control *os.File
	pipe    *os.File // that reports come through
	reports *bufio.Scanner
	output  *os.File // ends when highlander, guard and all of the command are gone
}

// launch starts a highlander; wrap may change how.
func launch(t testing.TB, c Command, wrap func(*exec.Cmd)) *highlander {
	t.Helper()
	script, err := json.Marshal(c)
	if err != nil {
		t.Fatal(err)
	}
	pipe := func() (r, w *os.File) {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { r.Close(); w.Close() })
		return r, w
	}
	controlR, controlW := pipe()
	reportR, reportW := pipe()
	outputR, outputW := pipe()
	h := &highlander{control: controlW, pipe: reportR, reports: bufio.NewScanner(reportR), output: outputR}
	h.cmd = exec.Command(executable(t), highlanderMode)
	h.cmd.Env = append(os.Environ(), "COMMAND="+string(script))
	h.cmd.Stdout, h.cmd.Stderr = outputW, os.Stderr
	h.cmd.ExtraFiles = []*os.File{controlR, reportW}
	if wrap != nil {
		wrap(h.cmd)
	}
	if err := h.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	controlR.Close()
	reportW.Close()
	outputW.Close()
	t.Cleanup(func() {
		_ = h.cmd.Process.Kill()
		_ = h.cmd.Wait()
		if t.Failed() && h.guard != 0 {
			for _, p := range h.left() { // frozen, perhaps
				_ = syscall.Kill(p.PID, syscall.SIGKILL)
			}
		}
	})
	return h
}

// ready waits for the guard.
func (h *highlander) ready(t testing.TB) {
	t.Helper()
	if _, err := fmt.Sscanf(h.report(t), "ready %d", &h.guard); err != nil {
		t.Fatal(err)
	}
}

func (h *highlander) report(t testing.TB) string {
	t.Helper()
	_ = h.pipe.SetReadDeadline(time.Now().Add(suite.Timeout))
	if !h.reports.Scan() {
		t.Fatalf("highlander reported nothing: %v", h.reports.Err())
	}
	return h.reports.Text()
}

func (h *highlander) tell(t testing.TB, verb string) {
	t.Helper()
	if _, err := fmt.Fprintln(h.control, verb); err != nil {
		t.Fatal(err)
	}
}

// waitAllGone returns when highlander, guard and the command are gone.
func (h *highlander) waitAllGone(t testing.TB) {
	t.Helper()
	_ = h.output.SetReadDeadline(time.Now().Add(suite.Timeout))
	if _, err := h.output.Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "EOF") {
		t.Fatalf("something survived: %v; %v", err, h.left())
	}
}

// left returns highlander, the guard and the processes of the command, which all have its output.
func (h *highlander) left() (left []proc.Process) {
	output, _ := h.output.Stat()
	for _, p := range proc.All() {
		if its, err := os.Stat(fmt.Sprintf("/proc/%d/fd/1", p.PID)); err == nil && os.SameFile(its, output) {
			left = append(left, p)
		}
	}
	return left
}

// withShortDeadline starts a highlander whose command is killed when it has been frozen for
// shortDeadline. The deadline of other highlanders does not pass during a test.
func withShortDeadline(cmd *exec.Cmd) { cmd.Env = append(cmd.Env, shortDeadlineEnv+"=1") }

// shortDeadline is far longer than a busy machine stalls a process. A test that waits for it to pass
// should be parallel.
const shortDeadline = 4 * time.Second

func soon() time.Time { return time.Now().Add(shortDeadline) }

// highlanderMain does what the test says on descriptor 3, and reports on 4.
func highlanderMain() {
	dir, _ := os.Getwd()
	workdir.Init(dir)
	unix.CloseOnExec(3)
	unix.CloseOnExec(4)
	control, report := bufio.NewScanner(os.NewFile(3, "control")), os.NewFile(4, "report")
	var c Command
	if err := json.Unmarshal([]byte(os.Getenv("COMMAND")), &c); err != nil {
		panic(err)
	}
	opts := Options{Logger: discard, Session: Session{Server: os.Getenv(sessionEnv)}}
	if addr := os.Getenv(portEnv); addr != "" {
		ln, err := net.Listen("tcp", addr)
		if err != nil {
			panic(err)
		}
		defer ln.Close()
		opts.Port, _ = ln.(*net.TCPListener).File()
	}
	g, err := Start(opts)
	if err != nil {
		panic(err)
	}
	first := g.all()[0]
	fmt.Fprintln(report, "ready", g.pid())
	ended := make(chan string, 1)
	alive := inAnHour
	if os.Getenv(shortDeadlineEnv) != "" {
		alive = soon
	}
	go func() {
		for control.Scan() {
			switch control.Text() {
			case "run":
				go func() {
					exit, err := g.Run(context.Background(), c, alive)
					ended <- fmt.Sprintf("ended %d %v", exit.Code, err)
				}()
			case "run-and-kill-successor": // the test may kill the guard before Run has begun
				go func() {
					exit, err := g.Run(context.Background(), c, func() time.Time {
						if p := g.all()[0]; p != first {
							p.kill()
						}
						return alive()
					})
					ended <- fmt.Sprintf("ended %d %v", exit.Code, err)
				}()
			case "run-three":
				for range 3 {
					go func() { _, _ = g.run(context.Background(), Task{Command: c, Deadline: alive}) }()
				}
			case "keep":
				go func() {
					for {
						_, _ = g.Run(context.Background(), c, alive)
					}
				}()
			}
		}
		os.Exit(1) // the test is over
	}()
	fmt.Fprintln(report, <-ended)
}

// killAtOnce sends SIGKILL to all victims. It stops them first, so that none of
// them can react to the death of another.
func killAtOnce(t testing.TB, victims ...int) {
	t.Helper()
	if len(victims) > 1 {
		freeze(t, victims...)
	}
	for i, pid := range victims {
		err := syscall.Kill(pid, syscall.SIGKILL)
		if i > 0 && err == syscall.ESRCH {
			continue // the kernel was quicker: the death of its parent ended it, and it was reaped
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func freeze(t testing.TB, victims ...int) {
	t.Helper()
	if err := servers.Freeze(victims...); err != nil {
		t.Fatal(err)
	}
}

// fdCount returns how many descriptors a process has.
func fdCount(t testing.TB, pid int) int {
	t.Helper()
	entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		t.Fatal(err)
	}
	return len(entries)
}
