package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"highlander/internal/sys/proc"
)

// familyCPUTime returns the CPU time of a process and of its main thread's children. Unlike cpuTime,
// it includes threads and children that have ended. It opens no file for each child, since that
// takes seconds when hundreds of them saturate the machine.
func familyCPUTime(pid int) (time.Duration, error) {
	stat, statErr := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	children, childrenErr := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", pid))
	if err := errors.Join(statErr, childrenErr); err != nil {
		return 0, err
	}
	sum := processClock(pid)
	for field := range bytes.FieldsSeq(children) {
		child, _ := strconv.Atoi(string(field))
		sum += processClock(child)
	}
	afterName := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	for _, field := range afterName[13:15] { // cutime and cstime, of the children that have ended
		ticks, _ := strconv.Atoi(string(field))
		sum += time.Duration(ticks) * proc.Tick
	}
	return sum, nil
}

func childPIDs(pid int) (pids []int) {
	for _, child := range proc.Children(pid) {
		pids = append(pids, child.PID)
	}
	return pids
}

// processClock returns the CPU time of a process, or 0 if it is gone.
func processClock(pid int) time.Duration {
	var used unix.Timespec
	_ = unix.ClockGettime(int32(^pid<<3|2), &used) // the clock that clock_getcpuclockid(3) returns
	return time.Duration(used.Nano())
}

// countSocketBytes reads the kernel's counters for the open TCP connections of this process.
func countSocketBytes() (socketBytes, error) {
	files, err := os.ReadDir("/proc/self/fd")
	counts := socketBytes{}
	for _, file := range files {
		fd, _ := strconv.Atoi(file.Name())
		info, infoErr := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		name, nameErr := os.Readlink("/proc/self/fd/" + file.Name())
		if infoErr == nil && nameErr == nil { // otherwise it is another kind of file, or has just been closed
			counts[name] = info.Bytes_acked + info.Bytes_received
		}
	}
	return counts, err
}
