//go:build linux

package proc

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"
)

// onMainThread takes functions that fork children for [Family.Own].
var onMainThread = make(chan func())

func init() { runtime.LockOSThread() }

func TestMain(m *testing.M) {
	go func() { os.Exit(m.Run()) }()
	for f := range onMainThread {
		f()
	}
}

func TestFamilyWithAndWithoutTheChildrenFile(t *testing.T) {
	shell := exec.Command("sh", "-c", "sleep 600 & echo $!; wait")
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	output, _ := shell.StdoutPipe() // Fscan fails without it
	started := make(chan error)
	onMainThread <- func() { started <- shell.Start() }
	if err := <-started; err != nil {
		t.Fatal(err)
	}
	child, grandchild := shell.Process.Pid, 0
	defer func() { _, _ = syscall.Kill(-child, syscall.SIGKILL), shell.Wait() }()
	if _, err := fmt.Fscan(output, &grandchild); err != nil {
		t.Fatal(err)
	}

	for _, childrenFile = range []string{"missing", childrenFile} {
		var f Family
		if own := f.Own(); !slices.Equal(own, []int{child}) {
			t.Errorf("%s: the children are %v, want %d", childrenFile, own, child)
		}
		if tree := f.Tree(child); len(tree) != 2 || tree[1].PID != grandchild {
			t.Errorf("%s: the tree is %v, want %d and %d", childrenFile, tree, child, grandchild)
		}
	}
}

func TestParseStat(t *testing.T) {
	const stat = "7 (a) Z 1 (b)) S 12 345 6789 0 -1 4 9 0 0 0 1 2 0 0 20 0 1 0 250 "
	want := Process{PID: 7, Name: "a) Z 1 (b)", State: 'S', Parent: 12, Group: 345, Session: 6789, Started: 2500 * time.Millisecond}
	if got, ok := parseStat(7, []byte(stat+"0 -1")); !ok || got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for length := range len(stat) {
		if got, ok := parseStat(7, []byte(stat[:length])); ok {
			t.Errorf("%q is parsed as %+v", stat[:length], got)
		}
	}
}
