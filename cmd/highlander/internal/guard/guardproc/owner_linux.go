package guardproc

import (
	"os"
	"slices"
	"syscall"

	"highlander/internal/sys/proc"
)

// markOf returns the mark of a run: a huge soft value of RLIMIT_LOCKS, which Linux has not enforced
// since 2.4.25. All processes of the run inherit it, whatever they do to their session, environment
// and descriptors, and every user may read it. Programs that use pam_limits, such as su and sudo,
// reset it, and gVisor refuses to set it.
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

// ownersOf returns the trees to which a child of the guard may belong. Its mark, its cgroup or its
// session names one tree. A process that has lost all three may belong to every run that began before
// it did. Runs that have only daemons left are the last choice, since daemons seldom start others.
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
	session := sessionOf(pid)
	if found := matching(func(t *tree) bool { return t.sessions[session] != 0 }); found != nil {
		return found
	}

	p, isVisible := proc.Read(pid)
	isOlder := func(t *tree) bool { return !isVisible || t.began < Instant(p.Started+proc.Tick) }
	if found := matching(func(t *tree) bool { return isOlder(t) && !t.detached }); found != nil {
		return found
	}
	if found := matching(isOlder); found != nil {
		return found
	}
	return slices.Clone(trees)
}

// isNamed reports whether c is the cgroup that /proc calls name, which lacks the mount point.
func (c Cgroup) isNamed(name string) bool {
	return name != "" && len(c) >= len(name) && string(c[len(c)-len(name):]) == name
}
