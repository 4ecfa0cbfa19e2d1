package lifefile

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

// nodeEnv makes the test binary the node "process", with the variable's value as Base.
const nodeEnv = "HIGHLANDER_TEST_LIFE_FILE"

func TestMain(m *testing.M) {
	if Base = os.Getenv(nodeEnv); Base != "" {
		runNode()
		return
	}
	os.Exit(m.Run())
}

// runNode drops its File, and starts a subprocess that outlives it. Both end with their input.
func runNode() {
	subprocess := exec.Command("cat")
	subprocess.Stdin = os.Stdin
	_, err := Create("process")
	if err = errors.Join(err, subprocess.Start()); err != nil {
		panic(err)
	}
	runtime.GC()
	runtime.GC()
	fmt.Println("ready")
	_, _ = io.Copy(io.Discard, os.Stdin)
}

var must = suite.Must

// newHost gives the test a Base of its own.
func newHost(t *testing.T) {
	t.Helper()
	base, err := os.MkdirTemp("/dev/shm", "highlander-test-")
	suite.Need(t, "shm", err)
	Base = base
	t.Cleanup(func() { must(t, os.RemoveAll(base)) })
}

// start creates a life file as another process would.
func start(t *testing.T, node string) *File {
	t.Helper()
	f, err := Create(node)
	must(t, err)
	held.Delete(f.name)
	t.Cleanup(f.die)
	return f
}

func (f *File) die() { _ = f.pipe.Close() }

func addCommand(t *testing.T, f *File) string {
	t.Helper()
	link, err := f.AddCommand()
	must(t, err)
	return link
}

func inContainer(t *testing.T, c container) {
	before := ownContainer
	ownContainer = func() container { return c }
	t.Cleanup(func() { ownContainer = before })
}

// isProvedDead is for a node without a writer, for which AwaitDeath returns by itself.
func isProvedDead(t *testing.T, node string) bool {
	n := Find(node)
	return n != nil && n.AwaitDeath(t.Context()) == nil
}

// mustBeAlive checks that a node is a neighbour, and that the wait for its death ends only with its context.
func mustBeAlive(t *testing.T, node string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if err := Find(node).AwaitDeath(ctx); err == nil || ctx.Err() == nil {
		t.Fatalf("the wait for a living node has ended with %v", err)
	}
}

func files(t *testing.T) int {
	t.Helper()
	entries, err := os.ReadDir(dirPath())
	must(t, err)
	return len(entries)
}

func TestProcessIsDeadWhenKilledButNotWhenFrozen(t *testing.T) {
	suite.NeedCI(t)
	newHost(t)
	input, keepOpen, err := os.Pipe()
	must(t, err)
	defer func() { _ = input.Close() }()
	defer func() { _ = keepOpen.Close() }()
	cmd := exec.Command(os.Args[0])
	cmd.Env, cmd.Stdin, cmd.Stderr = append(os.Environ(), nodeEnv+"="+Base), input, os.Stderr
	output, err := cmd.StdoutPipe()
	must(t, errors.Join(err, cmd.Start()))
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
	_, err = bufio.NewReader(output).ReadString('\n')
	must(t, err)

	mustBeAlive(t, "process")
	must(t, cmd.Process.Signal(syscall.SIGSTOP))
	mustBeAlive(t, "process")

	running := Find("process")
	must(t, cmd.Process.Kill())
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must(t, running.AwaitDeath(ctx))
	if !isProvedDead(t, "process") {
		t.Error("a node that starts later has no proof")
	}
}

func TestMissingFileProvesNothing(t *testing.T) {
	newHost(t)
	closed, deleted := start(t, "closed"), start(t, "deleted")
	waiting := []*Neighbour{Find("closed"), Find("deleted")}

	closed.Close()
	must(t, os.Remove(deleted.pipe.Name()))
	if link := addCommand(t, deleted); link != "" {
		t.Errorf("a deleted file has the link %s", link)
	}
	deleted.die()

	for _, n := range waiting {
		if err := n.AwaitDeath(t.Context()); !errors.Is(err, errRemoved) {
			t.Errorf("got %v, want %v", err, errRemoved)
		}
	}
	if Find("closed") != nil || Find("remote") != nil || files(t) != 0 {
		t.Error("a file is left")
	}
}

func TestNodeOfThisProcessIsNoNeighbour(t *testing.T) {
	newHost(t)
	f, err := Create("../own")
	must(t, err)
	defer f.Close()
	if Find("../own") != nil || files(t) != 1 {
		t.Error("it is a neighbour, or its file is elsewhere")
	}
}

func TestFileWithACommandIsAProofOnlyIfTheContainerHasEnded(t *testing.T) {
	first, second := container{slot: "app", instance: "1"}, container{slot: "app", instance: "2"}
	for name, test := range map[string]struct {
		dead, witness container
		proved        bool
	}{
		"no container":                    {},
		"PID 1":                           {dead: container{isInit: true}, proved: true},
		"only the witness is PID 1":       {witness: container{isInit: true}},
		"the container was restarted":     {dead: first, witness: second, proved: true},
		"the same start of the container": {dead: first, witness: first},
		"another container of the pod":    {dead: first, witness: container{slot: "sidecar", instance: "2"}},
		"a witness outside":               {dead: first},
	} {
		t.Run(name, func(t *testing.T) {
			newHost(t)
			inContainer(t, test.dead)
			f := start(t, "node")
			link := addCommand(t, f)
			f.die()

			inContainer(t, test.witness)
			if got := isProvedDead(t, "node"); got != test.proved || !HasCommands("node") {
				t.Errorf("proved: %v, want %v", got, test.proved)
			}
			must(t, os.Remove(link))
			if !isProvedDead(t, "node") || HasCommands("node") {
				t.Error("there is no proof after the command has ended")
			}
		})
	}
}

func TestContainerIsFoundByItsTerminationLog(t *testing.T) {
	const root = "1500 1400 0:90 / / ro,relatime - overlay overlay rw\n"
	log := func(dir, pod, name, random string) string {
		return fmt.Sprintf("1510 1502 8:1 %s/pods/%s-0c5e-4a8b-9d57-2f6f0a1b3c4d/containers/%s/%s /dev/termination-log rw - ext4 /dev/sda1 rw\n", dir, pod, name, random)
	}
	old := root + log("/var/lib/kubelet", "11111111", "app", "0a0a0a0a")
	for mountinfo, want := range map[string]bool{
		root + log("/var/lib/kubelet", "11111111", "app", "1b1b1b1b"): true,
		root + log("", "11111111", "app", "1b1b1b1b"):                 true,
		root + log("", "22222222", "app", "1b1b1b1b"):                 false,
		root + log("", "11111111", "sidecar", "1b1b1b1b"):             false,
		log("", "11111111", "app", "1b1b1b1b") + old:                  false,
		old:  false,
		root: false,
	} {
		if got := containerOf(mountinfo).replaces(parseContainer(containerOf(old).String())); got != want {
			t.Errorf("got %v, want %v, for\n%s", got, want, mountinfo)
		}
	}
}

func TestDirectoryThatOthersControlIsNotUsed(t *testing.T) {
	for name, spoil := range map[string]func(t *testing.T){
		"others may write": func(t *testing.T) { must(t, os.Chmod(dirPath(), 0o777)) },
		"another owner": func(t *testing.T) {
			suite.Need(t, "chown", os.Chown(dirPath(), os.Geteuid()+1, -1))
		},
		"a symbolic link": func(t *testing.T) {
			elsewhere := filepath.Join(Base, "elsewhere")
			must(t, errors.Join(os.Rename(dirPath(), elsewhere), os.Symlink(elsewhere, dirPath())))
		},
		"another file system": func(t *testing.T) {
			Base = t.TempDir()
			var statfs syscall.Statfs_t
			if must(t, syscall.Statfs(Base, &statfs)); statfs.Type == tmpfsMagic {
				t.Skip("temporary files are on a tmpfs")
			}
			must(t, errors.Join(os.Mkdir(dirPath(), 0o700), syscall.Mkfifo(filepath.Join(dirPath(), fileName("node")), 0o600)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			newHost(t)
			start(t, "node").die()
			spoil(t)
			if isProvedDead(t, "node") {
				t.Error("its file is a proof")
			}
			if f, err := Create("next"); err == nil {
				f.Close()
				t.Error("a file was created in it")
			}
		})
	}
}

func TestEmptyRegularFileIsNoProof(t *testing.T) {
	newHost(t)
	start(t, "node")
	must(t, os.WriteFile(filepath.Join(dirPath(), fileName("remote")), nil, 0o600))
	if isProvedDead(t, "remote") {
		t.Error("it is a proof")
	}
}

func TestDiscardSparesALivingNode(t *testing.T) {
	newHost(t)
	f := start(t, "node")
	addCommand(t, f)
	Discard("node")
	mustBeAlive(t, "node")

	f.die()
	Discard("node")
	if n := files(t); n != 0 {
		t.Errorf("%d files are left", n)
	}
}

func TestSweepKeepsAProofForADayAfterItHasFoundIt(t *testing.T) {
	newHost(t)
	age := func(files ...*File) {
		for _, f := range files {
			must(t, os.Chtimes(f.pipe.Name(), time.Time{}, time.Now().Add(-keepFor-time.Minute)))
		}
	}
	alive, dead, busy := start(t, "alive"), start(t, "dead"), start(t, "busy")
	addCommand(t, busy)
	age(alive, dead, busy)
	dead.die()
	busy.die()

	Sweep()
	Sweep()
	if !isProvedDead(t, "dead") || files(t) != 4 {
		t.Fatal("the file of a node that has just died is gone")
	}

	age(alive, dead, busy)
	Sweep()
	mustBeAlive(t, "alive")
	if n := files(t); n != 1 {
		t.Errorf("%d files are left, want 1", n)
	}
}

func TestSweepLimitsTheFilesOfACrashLoop(t *testing.T) {
	newHost(t)
	for i := range maxKept {
		start(t, fmt.Sprint(i)).die()
	}
	Sweep()
	start(t, "last").die()
	Sweep()
	if n := files(t); n != maxKept || !isProvedDead(t, "last") {
		t.Errorf("%d files are left, want the newest %d", n, maxKept)
	}
}
