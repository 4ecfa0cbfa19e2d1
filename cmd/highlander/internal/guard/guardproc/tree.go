//go:build unix

package guardproc

import "syscall"

// treeState is the part of a [tree] that all systems have.
type treeState struct {
	leader  int   // the main process and its process group; 0 while the command is starting
	ended   bool  // the main process was reaped: another process may have its PID
	exit    *Exit // of the main process, until it is reported
	changed bool  // the last reap found that a process has died or lost its parent
}

func (t *treeState) hasLeader() bool { return t.leader != 0 && !t.ended }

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
