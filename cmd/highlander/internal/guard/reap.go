//go:build unix

package guard

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"highlander/cmd/highlander/internal/guard/guardproc"
	"highlander/internal/base/retry"
)

// reapDelay is how long ReapOrphans waits after SIGCHLD. It gives package os/exec time to wait for its
// own children, such as the credential plugin of a kubeconfig. Cmd.Wait would fail if ReapOrphans
// collected the exit status first.
const reapDelay = 250 * time.Millisecond

// killMembers kills the [guardproc.Members] of the command whose main process has the PID leader, and
// waits until they have ended. It does nothing if leader is 0, which means that the command has not
// started.
func killMembers(leader int) {
	members := guardproc.Members{Leader: leader}
	for leader != 0 && members.Exist() {
		members.Signal(unix.SIGKILL)
		time.Sleep(10 * time.Millisecond)
	}
}

// ReapOrphans reaps the children of this process that nobody else waits for, until ctx ends. These are
// not processes of a command, which the guard reaps. They are orphans that highlander inherits as PID 1
// of a container, from "docker exec" and from probes, and the background jobs of a script that ends
// with "exec highlander".
func ReapOrphans(ctx context.Context) {
	exited := make(chan os.Signal, 1)
	signal.Notify(exited, syscall.SIGCHLD)
	defer signal.Stop(exited)

	for retry.Sleep(ctx, reapDelay) {
		for {
			if pid, err := unix.Wait4(-1, nil, unix.WNOHANG, nil); pid <= 0 && err != unix.EINTR {
				break
			}
		}
		select {
		case <-exited:
		case <-ctx.Done():
		}
	}
}
