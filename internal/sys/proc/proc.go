//go:build linux

// Package proc reads what Linux tells of processes. The guard imports it, and its memory depends on
// having few imports: see its package guardproc.
package proc

import (
	"os"
	"slices"
	"strconv"
	"syscall"
)

// Process is what /proc/PID/stat says.
type Process struct {
	PID     int
	Name    string // up to 15 bytes
	State   byte   // Z: it has ended, and nobody has waited for it
	Parent  int
	Group   int
	Session int
}

// Read returns a process; false if there is none.
func Read(pid int) (Process, bool) {
	// Package os does the same at several times the cost.
	fd, err := syscall.Open("/proc/"+strconv.Itoa(pid)+"/stat", syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return Process{}, false
	}
	defer func() { _ = syscall.Close(fd) }()
	var stat [1024]byte
	n, err := syscall.Read(fd, stat[:])
	if err != nil {
		return Process{}, false
	}
	return parseStat(pid, stat[:n])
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
	for _, field := range []*int{&p.Parent, &p.Group, &p.Session} {
		space := slices.Index(rest, ' ')
		if space < 0 {
			return Process{}, false
		}
		*field, _ = strconv.Atoi(string(rest[:space]))
		rest = rest[space+1:]
	}
	return p, true
}

// All returns all processes of this machine.
func All() []Process {
	dir, err := os.Open("/proc")
	if err != nil {
		return nil
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(-1)
	var all []Process
	for _, name := range names {
		if pid, err := strconv.Atoi(name); err == nil {
			if p, ok := Read(pid); ok {
				all = append(all, p)
			}
		}
	}
	return all
}

// Children returns the children of a process. It does not read /proc/PID/task/TID/children:
// not every kernel has that file, and the file may leave some children out.
func Children(parent int) []Process {
	var children []Process
	for _, p := range All() {
		if p.Parent == parent {
			children = append(children, p)
		}
	}
	return children
}
