package guardproc

import (
	"os"
	"slices"
	"syscall"

	"highlander/internal/sys/proc"
)

// markOf returns a number that marks the processes of a run. The guard sets it as their soft
// RLIMIT_LOCKS, a limit that Linux has not enforced since 2.4.25. All descendants inherit the limit,
// whatever they do to their Unix session, environment and descriptors, and every user can read it in
// /proc. The mark is not reliable, though: programs that use pam_limits, such as su and sudo, reset it,
// and gVisor refuses to set it.
func markOf(id RunID) uint64 { return 1<<62 | uint64(os.Getpid())<<32 | uint64(uint32(id)) }

// markChildren sets the guard's own RLIMIT_LOCKS to the mark of a run (see markOf), so that the
// processes that it forks from now on inherit the mark.
func markChildren(id RunID) {
	const locks = 10 // RLIMIT_LOCKS
	var limit syscall.Rlimit
	if syscall.Getrlimit(locks, &limit) == nil {
		limit.Cur = min(markOf(id), limit.Max) // with a lower hard limit, the value cannot identify the run
		_ = syscall.Setrlimit(locks, &limit)
	}
}

// ownersOf returns the trees to which a child of the guard may belong. Normally the child's mark (see
// markOf), its cgroup or its Unix session identifies one tree. If none of the three matches, the child
// may belong to any run that began before the child was started. Among those, runs that have only
// daemons left are chosen last, because daemons seldom start new daemons. If no run began early
// enough, ownersOf returns all trees.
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

// isNamed reports whether c is the cgroup that /proc/PID/cgroup shows as name. It compares the end of
// the path, because name lacks the mount point.
func (c Cgroup) isNamed(name string) bool {
	return name != "" && len(c) >= len(name) && string(c[len(c)-len(name):]) == name
}
