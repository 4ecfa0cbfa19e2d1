package node

import (
	"os"
	"strconv"

	"highlander/internal/sys/proc"
)

// isComputing reports whether a thread of a process or its descendants runs, or waits for a CPU or a disk.
func isComputing(pid int) bool {
	var family proc.Family
	family.Own() // Tree requires it
	for _, process := range family.Tree(pid) {
		threads, _ := os.ReadDir("/proc/" + strconv.Itoa(process.PID) + "/task") // it may have ended
		for _, entry := range threads {
			id, _ := strconv.Atoi(entry.Name())
			if thread, ok := proc.Read(id); ok && (thread.State == 'R' || thread.State == 'D') {
				return true
			}
		}
	}
	return false
}
