package main

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"highlander/internal/sys/proc"
)

// familyCPUTime returns the CPU time of a process and its children. Unlike cpuTime, it includes
// threads and children that have ended, as those that served a closed connection.
func familyCPUTime(pid int) (sum time.Duration, err error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	afterName := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	for _, field := range afterName[11:15] { // utime, stime, cutime and cstime
		ticks, err := strconv.Atoi(string(field))
		if err != nil {
			return 0, err
		}
		sum += time.Duration(ticks) * proc.Tick
	}
	for _, child := range proc.Children(pid) {
		sum += cpuTime(child.PID)
	}
	return sum, nil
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
