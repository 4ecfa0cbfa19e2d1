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

// reapDelay gives package os/exec time to collect a child that it started, such as the
// credential plugin of a kubeconfig. It would fail if the exit status were gone.
const reapDelay = 250 * time.Millisecond

// killMembers kills the [guardproc.Members] of a main process, and returns when they are gone. The
// process 0 is none.
func killMembers(leader int) {
	members := guardproc.Members{Leader: leader}
	for leader != 0 && members.Exist() {
		members.Signal(unix.SIGKILL)
		time.Sleep(10 * time.Millisecond)
	}
}

// ReapOrphans reaps the children of this process that nobody waits for, until ctx ends. The
// guard reaps what the command leaves. These are the others: what PID 1 inherits from "docker
// exec" and from probes, and the background jobs of a script that ends with "exec highlander".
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
