package guardproc

import (
	"os"
	"slices"
	"syscall"

	"highlander/internal/sys/proc"
)

// markOf returns the mark of a run: a huge soft value of RLIMIT_LOCKS, which Linux has not enforced
// since 2.4.25. All processes of the run inherit it, whatever they do to their session, environment
// and descriptors, and every user may read it. Programs that use pam_limits, such as su, reset it.
func markOf(id RunID) uint64 { return 1<<62 | uint64(os.Getpid())<<32 | uint64(uint32(id)) }

// markChildren gives the mark of a run to the processes that the guard forks from now on.
func markChildren(id RunID) {
	const locks = 10 // RLIMIT_LOCKS
	var limit syscall.Rlimit
	if syscall.Getrlimit(locks, &limit) == nil {
		limit.Cur = min(markOf(id), limit.Max) // under a lower hard limit, no run has a mark
		_ = syscall.Setrlimit(locks, &limit)
	}
}

// ownersOf returns the trees to which a child of the guard belongs. Its mark, its cgroup or its
// process group names one tree. A process that has lost all three belongs to every tree that began
// before it did, so it never outlives the run that has started it.
func ownersOf(pid int, trees []*tree) []*tree {
	matching := func(match func(*tree) bool) (found []*tree) {
		for _, t := range trees {
			if match(t) {
				found = append(found, t)
			}
		}
		return found
	}

	mark := proc.LockLimit(pid)
	if found := matching(func(t *tree) bool { return t.mark == mark }); found != nil {
		return found
	}
	cgroup := proc.Cgroup(pid)
	if found := matching(func(t *tree) bool { return t.cgroup.isNamed(cgroup) }); found != nil {
		return found
	}
	p, _ := proc.Read(pid)
	if found := matching(func(t *tree) bool { return t.hasGroupOf(p) }); found != nil {
		return found
	}
	if found := matching(func(t *tree) bool { return t.began < Instant(p.Started+proc.Tick) }); found != nil {
		return found
	}
	return slices.Clone(trees) // /proc hides the process
}

// isNamed reports whether c is the cgroup that /proc calls name, which lacks the mount point.
func (c Cgroup) isNamed(name string) bool {
	return name != "" && len(c) >= len(name) && string(c[len(c)-len(name):]) == name
}

// hasGroupOf reports whether p is in a process group of the command. The group of the main process is
// in the guard's session. In another session, its number has been reused.
func (t *tree) hasGroupOf(p proc.Process) bool {
	return t.groups[p.Group] || p.Group == t.leader && p.Session == os.Getpid()
}
