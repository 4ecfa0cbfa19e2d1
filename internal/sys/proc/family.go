//go:build linux

package proc

import (
	"os"
	"slices"
	"strconv"
)

// childrenFile lists the children of a thread, if the kernel has CONFIG_PROC_CHILDREN.
var childrenFile = "children"

// Family finds the descendants of this process without reading all of /proc. Where the kernel does
// not list children, it reads all of /proc once, so use a new Family for each search.
type Family struct {
	byParent map[int][]int // nil unless all of /proc was read
}

// Own returns the children of the main thread, which also adopts the orphans of a subreaper. It has
// every process that is such a child throughout the call, zombies included. Call it first.
func (f *Family) Own() []int {
	self := os.Getpid()

	// The kernel may skip a child if one that it has already listed is reaped meanwhile. It adds new
	// children at the end. So a list is complete if the next one begins with it.
	list, ok := threadChildren(self, self)
	for ok {
		previous := list
		list, ok = threadChildren(self, self)
		if ok && len(list) >= len(previous) && slices.Equal(list[:len(previous)], previous) {
			return previous
		}
	}

	f.byParent = map[int][]int{}
	for _, p := range All() {
		f.byParent[p.Parent] = append(f.byParent[p.Parent], p.PID)
	}
	return f.byParent[self]
}

// Tree returns a process and its descendants. It may miss some while others start or end.
func (f *Family) Tree(root int) (tree []Process) {
	for queue := []int{root}; len(queue) > 0; queue = queue[1:] {
		if p, ok := Read(queue[0]); ok {
			tree = append(tree, p)
			queue = append(queue, f.children(p.PID)...)
		}
	}
	return tree
}

func (f *Family) children(pid int) (children []int) {
	if f.byParent != nil {
		return f.byParent[pid]
	}
	for _, thread := range numberedEntries(path(pid, "task")) {
		more, _ := threadChildren(pid, thread) // the thread may have ended
		children = append(children, more...)
	}
	return children
}

func threadChildren(pid, thread int) (children []int, ok bool) {
	rest, ok := readFile(path(pid, "task/"+strconv.Itoa(thread)+"/"+childrenFile), make([]byte, 0, 1024))
	for len(rest) > 0 {
		var word []byte
		word, rest, _ = cut(rest, ' ')
		if child, err := strconv.Atoi(string(word)); err == nil {
			children = append(children, child)
		}
	}
	return children, ok
}
