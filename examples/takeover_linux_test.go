package examples

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

func TestMain(m *testing.M) {
	suite.AllNeedCI()
	suite.Parallel(4)
	os.Exit(m.Run())
}

func TestOneReplicaTicksAndAnotherTakesOver(t *testing.T) {
	binaries := t.TempDir()
	build := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", binaries, "./...")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", build, err, out)
	}
	for _, test := range []struct {
		command string
		prepare func(*testing.T) (env string)
	}{
		{"controller-runtime", startKubernetes},
		{"schedulers asynq", startRedis},
		{"schedulers cron", isolate},
		{"schedulers gocron", isolate},
		{"schedulers suture", isolate},
	} {
		t.Run(test.command, func(t *testing.T) {
			t.Parallel()
			runtime.LockOSThread() // for good, so the thread and what prepare does to it end with the test
			env := test.prepare(t)
			ticks := make(ticks, 1000)
			command := strings.Fields(test.command)
			var replicas []*process
			for i := range 3 {
				replicas = append(replicas, start(t, ticks.from(i), env, filepath.Join(binaries, command[0]), command[1:]...))
			}

			first := ticks.fromOne(t)
			replicas[first].end(t, syscall.SIGKILL)
			ticks.drain()
			second := ticks.fromOne(t)
			if second == first {
				t.Fatalf("replica %d ticks after its end", first)
			}

			for i, replica := range replicas {
				if i == first {
					continue
				}
				if code := replica.end(t, syscall.SIGTERM); code != 0 {
					t.Errorf("replica %d ended with exit code %d after a SIGTERM, want 0", i, code)
				}
			}
		})
	}
}

// patience is when a test gives up. Nothing is expected to take as long.
const patience = 2 * time.Minute

// ticks has the number of the replica for each tick that one printed.
type ticks chan int

func (c ticks) from(replica int) func(line string) {
	return func(line string) {
		if strings.HasPrefix(line, "tick ") {
			c <- replica
		}
	}
}

// fromOne waits for three ticks and returns whose they are.
func (c ticks) fromOne(t *testing.T) int {
	t.Helper()
	var replicas []int
	for range 3 {
		select {
		case replica := <-c:
			replicas = append(replicas, replica)
		case <-time.After(patience):
			t.Fatalf("no tick for %v", patience)
		}
	}
	if len(slices.Compact(slices.Clone(replicas))) > 1 {
		t.Fatalf("ticks came from replicas %v, want one", replicas)
	}
	return replicas[0]
}

func (c ticks) drain() {
	for len(c) > 0 {
		<-c
	}
}

// process is a program that runs until the end of the test at most.
type process struct {
	cmd   *exec.Cmd
	ended chan struct{} // closed after its last line was read
}

func start(t *testing.T, onLine func(string), env, program string, args ...string) *process {
	t.Helper()
	p := &process{cmd: exec.Command(program, args...), ended: make(chan struct{})}
	var log bytes.Buffer
	p.cmd.Stderr = &log
	p.cmd.Env = append(os.Environ(), env)
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	stdout, err := p.cmd.StdoutPipe()
	if err == nil {
		err = p.cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(p.ended)
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			onLine(lines.Text())
		}
		_ = p.cmd.Wait() // the exit code says it
	}()
	t.Cleanup(func() {
		p.end(t, syscall.SIGKILL)
		if t.Failed() {
			t.Logf("%s (process %d) wrote:\n%s", filepath.Base(program), p.cmd.Process.Pid, &log)
		}
	})
	return p
}

// end sends a signal to the process, waits for its end and returns its exit code.
func (p *process) end(t *testing.T, signal os.Signal) int {
	t.Helper()
	_ = p.cmd.Process.Signal(signal) // it may have ended
	select {
	case <-p.ended:
	case <-time.After(patience):
		t.Fatalf("%s has not ended %v after the signal %v", p.cmd.Path, patience, signal)
	}
	return p.cmd.ProcessState.ExitCode()
}

// isolate returns the empty URL of replicas without configuration, and gives them a network of their own.
func isolate(t *testing.T) string {
	t.Helper()
	suite.IsolateNetwork(t)
	return ""
}

func startRedis(t *testing.T) string {
	t.Helper()
	server, err := exec.LookPath("redis-server")
	if err != nil {
		suite.Need(t, "redis-server", fmt.Errorf("on Debian: apt-get install redis-server: %w", err))
	}
	isolate(t)
	ready := make(chan struct{}, 1)
	redis := start(t, func(line string) {
		if strings.Contains(line, "Ready to accept connections") {
			ready <- struct{}{}
		}
	}, "", server, "--save", "", "--dir", t.TempDir())
	select {
	case <-ready:
	case <-redis.ended:
		t.Fatal("the Redis server ended at once")
	case <-time.After(patience):
		t.Fatalf("the Redis server is not ready after %v", patience)
	}
	return ""
}

func startKubernetes(t *testing.T) string {
	t.Helper()
	servers.Need(t, "kube-apiserver")
	server, err := servers.StartKubernetes()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := server.Close(); err != nil {
			t.Error(err)
		}
	})
	return "KUBECONFIG=" + server.Kubeconfig()
}
