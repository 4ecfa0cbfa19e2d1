//go:build linux

// Package proc reads what Linux tells of processes. The guard imports it, and its memory depends on
// having few imports: see its package guardproc.
package proc

import (
	"slices"
	"strconv"
	"time"
)

// Tick is the unit of the times in /proc.
const Tick = 10 * time.Millisecond

// Process is what /proc/PID/stat says.
type Process struct {
	PID     int
	Name    string // up to 15 bytes
	State   byte   // Z: it has ended, and nobody has waited for it
	Parent  int
	Group   int
	Session int
	Started time.Duration // on the boot clock, rounded down to a Tick
}

// Read returns a process; false if there is none.
func Read(pid int) (Process, bool) {
	stat, _ := readFile(path(pid, "stat"), make([]byte, 0, 1024))
	return parseStat(pid, stat)
}

// parseStat parses "PID (NAME) STATE PARENT GROUP SESSION ...", where the name may hold anything.
func parseStat(pid int, stat []byte) (Process, bool) {
	begin, end := slices.Index(stat, '('), len(stat)-1
	for end > begin && stat[end] != ')' {
		end--
	}
	if begin < 0 || end == begin || end+len(") S ") > len(stat) {
		return Process{}, false
	}
	p := Process{PID: pid, Name: string(stat[begin+1 : end]), State: stat[end+len(") ")]}

	rest := stat[end+len(") S "):]
	var fields [19][]byte // from the parent to the start time
	for i := range fields {
		var found bool
		if fields[i], rest, found = cut(rest, ' '); !found {
			return Process{}, false
		}
	}
	for i, field := range []*int{&p.Parent, &p.Group, &p.Session} {
		*field, _ = strconv.Atoi(string(fields[i]))
	}
	ticks, _ := strconv.ParseInt(string(fields[len(fields)-1]), 10, 64)
	p.Started = time.Duration(ticks) * Tick
	return p, true
}

// Cgroup returns the cgroup of version 2 that a process is in, without the mount point, or "".
func Cgroup(pid int) string { return lineAfter(path(pid, "cgroup"), "0::") }

// LockLimit returns the soft RLIMIT_LOCKS of a process, or 0 if that is unlimited or unknown.
func LockLimit(pid int) uint64 {
	var soft []byte
	for rest := []byte(lineAfter(path(pid, "limits"), "Max file locks")); len(soft) == 0 && len(rest) > 0; {
		soft, rest, _ = cut(rest, ' ')
	}
	limit, _ := strconv.ParseUint(string(soft), 10, 64)
	return limit
}

// All returns all processes of this machine.
func All() []Process {
	var all []Process
	for _, pid := range numberedEntries("/proc") {
		if p, ok := Read(pid); ok {
			all = append(all, p)
		}
	}
	return all
}

// Children returns the children of any process. It reads all of /proc, unlike a [Family].
func Children(parent int) []Process {
	var children []Process
	for _, p := range All() {
		if p.Parent == parent {
			children = append(children, p)
		}
	}
	return children
}
