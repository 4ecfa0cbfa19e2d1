//go:build unix

package servers

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

var must = suite.Must

func TestProcessIsFrozenWithItsChildrenAndStartsAgainAfterACrash(t *testing.T) {
	script := `while [ -e "$1/log" ]; do sleep 0.1; done & : >"$1/ready"; wait`
	p, err := Start("test", func(p *Process) (*exec.Cmd, error) {
		return exec.Command("sh", "-c", script, "sh", p.File("")), os.RemoveAll(p.File("ready"))
	}, func(p *Process) bool {
		_, err := os.Stat(p.File("ready"))
		return err == nil
	})
	must(t, err)
	t.Cleanup(func() { must(t, p.Close()) })
	for range 2 {
		must(t, p.Freeze())
		processes := append(children(p.running.Process.Pid), p.running.Process.Pid)
		if len(processes) != 2 {
			t.Errorf("the processes are %v, want two", processes)
		}
		for _, pid := range processes {
			if now, err := state(pid); now != stopped {
				t.Errorf("process %d has state %c, %v", pid, now, err)
			}
		}
		must(t, p.Restart())
	}
}

func TestProcessThatEndsAtOnceIsAnErrorWithItsLog(t *testing.T) {
	_, err := Start("test", func(*Process) (*exec.Cmd, error) { return exec.Command("sh", "-c", "echo no disk"), nil },
		func(*Process) bool { return false })
	if err == nil || !strings.Contains(err.Error(), "no disk") {
		t.Errorf("the error is %v", err)
	}
}
