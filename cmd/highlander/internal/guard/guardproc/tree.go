//go:build unix

package guardproc

import "syscall"

// tracker follows the processes of all runs of a guard. It is a forest if the guard is a subreaper,
// and a [directTracker] otherwise.
type tracker interface {
	// add returns the set of a command that is about to start. Only one command starts at a time.
	add(RunID, Cgroup) processSet

	// reap reaps the children that have ended, and brings all sets up to date.
	reap()
}

// processSet is a command and what it forks, as far as its tracker can follow that.
type processSet interface {
	setLeader(pid int, cgroup Cgroup)
	remove()

	takeExit() *Exit
	mainHasEnded() bool
	hasChanged() bool
	hasProcesses() bool
	processes() []Process
	roots() []Process // the processes whose parent is the guard

	// The other methods ignore the daemons that are set aside, until those are included again.
	excludeDaemons()
	excludedDaemons() []Process
	includeDaemons()

	// detach says that only daemons are left, so that none are set aside any more.
	detach()
	disownShared()

	// prepareStop is called before the first signal that may end a process.
	prepareStop()
	signalMain(syscall.Signal)
	signalGroup(syscall.Signal)
	stopOrphans(syscall.Signal)
	stopOtherGroups(syscall.Signal)
	kill()
}

// treeState is the part that every [processSet] has.
type treeState struct {
	leader  int   // the main process and its process group; 0 while the command is starting
	ended   bool  // the main process was reaped: another process may have its PID
	exit    *Exit // of the main process, until it is reported
	changed bool  // the last reap found that a process has died or lost its parent
}

func (t *treeState) hasLeader() bool    { return t.leader != 0 && !t.ended }
func (t *treeState) mainHasEnded() bool { return t.ended }
func (t *treeState) hasChanged() bool   { return t.changed }

// takeExit returns the exit of the main process once, and otherwise nil.
func (t *treeState) takeExit() *Exit {
	exit := t.exit
	t.exit = nil
	return exit
}

// signalMain sends sig to the main process, if there is one.
func (t *treeState) signalMain(sig syscall.Signal) {
	if t.hasLeader() {
		_ = syscall.Kill(t.leader, sig)
	}
}

// onMainReaped records how the main process ended, with the exit code that a shell would report.
func (t *treeState) onMainReaped(status syscall.WaitStatus) {
	t.ended, t.exit = true, &Exit{Code: status.ExitStatus()}
	if status.Signaled() {
		t.exit = &Exit{Code: 128 + int(status.Signal()), Signal: status.Signal()}
	}
}
