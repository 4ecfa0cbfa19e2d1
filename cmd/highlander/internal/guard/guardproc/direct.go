//go:build unix

package guardproc

import (
	"slices"
	"syscall"
)

// directTracker is the [tracker] of a guard that is not a subreaper, as on macOS. Such a guard gets
// SIGCHLD only for its direct children, the main processes, so it has to poll for the exit of all other
// processes.
type directTracker struct{ sets []*directSet }

// directSet is the [processSet] of a directTracker: a main process and its [Members]. It never has
// daemons, because a process that leaves the Unix session cannot be found.
type directSet struct {
	treeState
	tracker *directTracker
	members Members
}

func (t *directTracker) add(RunID, Cgroup) processSet {
	s := &directSet{tracker: t}
	t.sets = append(t.sets, s)
	return s
}

// reap reaps the main processes that have ended.
func (t *directTracker) reap() {
	for _, s := range t.sets {
		if !s.hasLeader() {
			continue
		}
		var status syscall.WaitStatus
		if pid, _ := syscall.Wait4(s.leader, &status, syscall.WNOHANG, nil); pid == s.leader {
			s.onMainReaped(status)
		}
	}
}

func (s *directSet) remove() {
	s.tracker.sets = slices.DeleteFunc(s.tracker.sets, func(other *directSet) bool { return other == s })
}

func (s *directSet) setLeader(pid int, _ Cgroup) { s.leader, s.members = pid, Members{Leader: pid} }
func (s *directSet) hasProcesses() bool          { return !s.ended || s.members.Exist() }
func (s *directSet) kill()                       { s.signalGroup(syscall.SIGKILL) }

func (s *directSet) signalGroup(sig syscall.Signal) {
	if s.leader != 0 {
		s.members.Signal(sig)
	}
}

func (s *directSet) processes() []Process {
	if s.leader == 0 {
		return nil
	}
	return s.members.list()
}

// These methods do nothing, because they concern orphans, which a guard inherits only as a subreaper.
func (s *directSet) excludeDaemons()                {}
func (s *directSet) roots() []Process               { return nil }
func (s *directSet) excludedDaemons() []Process     { return nil }
func (s *directSet) includeDaemons()                {}
func (s *directSet) detach()                        {}
func (s *directSet) disownShared()                  {}
func (s *directSet) prepareStop()                   {}
func (s *directSet) stopOrphans(syscall.Signal)     {}
func (s *directSet) stopOtherGroups(syscall.Signal) {}
