//go:build unix

package guardproc

import (
	"slices"
	"syscall"
)

// groupTracker is the [tracker] of a guard that is no subreaper, as on macOS. Such a guard hears only
// of the end of a main process, so it has to poll.
type groupTracker struct{ groups []*processGroup }

// processGroup is the process group of a command. What has left the group cannot be found.
type processGroup struct {
	treeState
	tracker *groupTracker
	watch   GroupWatch
}

func (t *groupTracker) add(RunID, Cgroup) processSet {
	g := &processGroup{tracker: t}
	t.groups = append(t.groups, g)
	return g
}

// reap reaps the main processes that have ended.
func (t *groupTracker) reap() {
	for _, g := range t.groups {
		if !g.hasLeader() {
			continue
		}
		var status syscall.WaitStatus
		if pid, _ := syscall.Wait4(g.leader, &status, syscall.WNOHANG, nil); pid == g.leader {
			g.onMainReaped(status)
		}
	}
}

func (g *processGroup) remove() {
	g.tracker.groups = slices.DeleteFunc(g.tracker.groups, func(other *processGroup) bool { return other == g })
}

func (g *processGroup) setLeader(pid int, _ Cgroup) { g.leader = pid }
func (g *processGroup) hasProcesses() bool          { return !g.ended || g.watch.HasProcesses(g.leader) }
func (g *processGroup) kill()                       { g.signalGroup(syscall.SIGKILL) }

func (g *processGroup) signalGroup(sig syscall.Signal) {
	if g.leader != 0 {
		_ = syscall.Kill(-g.leader, sig)
	}
}

func (g *processGroup) processes() []Process { return groupMembers(g.leader) }

// These methods are about processes that have left the group.
func (g *processGroup) setDaemonsAside()               {}
func (g *processGroup) roots() []Process               { return nil }
func (g *processGroup) daemonsAside() []Process        { return nil }
func (g *processGroup) includeDaemons()                {}
func (g *processGroup) detach()                        {}
func (g *processGroup) disownShared()                  {}
func (g *processGroup) prepareStop()                   {}
func (g *processGroup) stopOrphans(syscall.Signal)     {}
func (g *processGroup) stopOtherGroups(syscall.Signal) {}
