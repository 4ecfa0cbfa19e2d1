//go:build unix

package guardproc

import "syscall"

// tracker keeps track of which processes belong to which run of a guard. It is a subreaperTracker if
// the guard is a subreaper, and a [directTracker] otherwise.
type tracker interface {
	// add returns an empty processSet for a command that is about to start. Only one command may be
	// starting at a time.
	add(RunID, Cgroup) processSet

	// reap reaps the guard's children that have exited, and updates every processSet.
	reap()
}

// processSet is the processes of one run: the main process, and those of its descendants that the
// tracker can find.
type processSet interface {
	setLeader(pid int, cgroup Cgroup)
	remove()

	takeExit() *Exit
	mainHasEnded() bool
	hasChanged() bool
	hasProcesses() bool
	processes() []Process
	roots() []Process // the run's processes that are direct children of the guard

	// excludeDaemons finds the daemons among the run's processes, and excludedDaemons lists them. All
	// other methods ignore those daemons until includeDaemons is called.
	excludeDaemons()
	excludedDaemons() []Process
	includeDaemons()

	// detach records that only daemons are left. From then on, new processes are not excluded as
	// daemons.
	detach()

	// disownShared stops tracking, for this run, the processes that may also belong to another run.
	disownShared()

	// prepareStop must be called before the stop signal is sent. It records what the tracker needs to
	// recognize the processes that the signal turns into orphans.
	prepareStop()
	signalMain(syscall.Signal)
	signalGroup(syscall.Signal)
	stopOrphans(syscall.Signal)
	stopOtherGroups(syscall.Signal)
	kill()
}

// treeState tracks the main process of a run. Both implementations of [processSet] embed it.
type treeState struct {
	leader  int   // the PID of the main process, and its process group ID; 0 during the start
	ended   bool  // the main process has been reaped, so its PID may have been reused
	exit    *Exit // the exit status of the main process, until takeExit returns it
	changed bool  // the last reap found that a process of the run has exited or become an orphan
}

func (t *treeState) hasLeader() bool    { return t.leader != 0 && !t.ended }
func (t *treeState) mainHasEnded() bool { return t.ended }
func (t *treeState) hasChanged() bool   { return t.changed }

// takeExit returns the exit status of the main process on the first call after its exit. All other
// calls return nil.
func (t *treeState) takeExit() *Exit {
	exit := t.exit
	t.exit = nil
	return exit
}

// signalMain sends sig to the main process, if it has started and has not been reaped.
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
