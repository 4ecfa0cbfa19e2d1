package node

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"highlander/cmd/highlander/internal/cli"
	"highlander/internal/async"
	"highlander/internal/retry"
)

// stopAllowance is how much longer than --shutdown highlander may take to exit: for the kill,
// the release and leaving the cluster.
const stopAllowance = 10 * time.Second

// Notifier reports to the service manager of a unit with Type=notify, and does nothing
// elsewhere. Its methods do not block, and may be called concurrently.
type Notifier struct {
	queue *async.Queue // nil without a service manager
	log   *slog.Logger

	// Owned by the functions in queue.
	readySent bool
	status    string
	warned    bool
}

// newNotifier returns a notifier for the service manager that the environment names.
func newNotifier(log *slog.Logger) *Notifier {
	n := &Notifier{log: log}
	if os.Getenv("NOTIFY_SOCKET") != "" {
		n.queue = async.NewQueue(func(int) {})
	}
	return n
}

// Report sets the line that "systemctl status" shows. The unit is ready from the first report
// that says so.
func (n *Notifier) Report(ready bool, status string) {
	n.enqueue(func() {
		switch {
		case ready && !n.readySent:
			n.readySent = n.send(daemon.SdNotifyReady + "\nSTATUS=" + cli.OneLine(status))
		case status != n.status:
			n.send("STATUS=" + cli.OneLine(status))
		}
		n.status = status
	})
}

// stopping announces the stop, and asks for the time that it may take, in case TimeoutStopSec is shorter.
func (n *Notifier) stopping(shutdown time.Duration) {
	n.enqueue(func() {
		n.send(fmt.Sprintf("%s\nEXTEND_TIMEOUT_USEC=%d", daemon.SdNotifyStopping, (shutdown + stopAllowance).Microseconds()))
	})
}

// feedWatchdog keeps a unit with WatchdogSec alive until ctx ends. A standby has no command to do that.
func (n *Notifier) feedWatchdog(ctx context.Context) {
	timeout, _ := daemon.SdWatchdogEnabled(false) // zero after an error
	for timeout > 0 && retry.Sleep(ctx, timeout/2) {
		n.enqueue(func() { n.send(daemon.SdNotifyWatchdog) })
	}
}

// flush waits a moment for the last messages to be sent.
func (n *Notifier) flush() {
	if n.queue != nil {
		n.queue.Flush(async.FlushTime)
	}
}

func (n *Notifier) enqueue(f func()) {
	if n.queue != nil {
		n.queue.Call(f)
	}
}

func (n *Notifier) send(message string) (sent bool) {
	sent, err := daemon.SdNotify(false, message)
	if err != nil && !n.warned {
		n.warned = true
		n.log.Warn("cannot notify systemd", "error", err)
	}
	return sent
}
