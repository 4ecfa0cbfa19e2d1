package servers

import (
	"fmt"
	"os"
	"strconv"
	"syscall"

	"highlander/internal/sys/proc"
)

// state returns the letter for what a process does, or gone. A process has stopped when all its
// threads have.
func state(pid int) (byte, error) {
	threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid)) // none if the process is gone
	for _, thread := range threads {
		id, _ := strconv.Atoi(thread.Name())
		if p, alive := proc.Read(id); alive && p.State != stopped && p.State != zombie {
			return p.State, nil
		}
	}
	p, _ := proc.Read(pid)
	return p.State, nil
}

func children(parent int) (pids []int) {
	for _, p := range proc.Children(parent) {
		pids = append(pids, p.PID)
	}
	return pids
}

func endWithParent(attr *syscall.SysProcAttr, signal syscall.Signal) { attr.Pdeathsig = signal }
