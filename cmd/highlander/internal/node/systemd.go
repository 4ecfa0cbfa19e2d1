package node

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"highlander/cmd/highlander/internal/cli"
	"highlander/internal/base/async"
	"highlander/internal/base/retry"
)

// stopAllowance is how much longer than --shutdown highlander may take to exit: for the kill,
// the release and leaving the cluster.
const stopAllowance = 10 * time.Second

// maxStatusLine is in bytes. systemd ignores a message of more than 4 KiB.
const maxStatusLine = 1000

// readyWithin is how long the start of a unit waits for the cluster. It is above the 4 s that an
// embedded node needs to find out that it is alone.
const readyWithin = 5 * time.Second

// Notifier reports to the service manager of a unit with Type=notify, and does nothing
// elsewhere. Its methods do not block, and may be called concurrently.
type Notifier struct {
	queue *async.Queue // nil without a service manager
	log   *slog.Logger

	// Owned by the functions in queue.
	ready     bool
	readySent bool
	stopped   bool
	status    string
	problem   string
	lineSent  string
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
// that says so, and after readyWithin at the latest.
func (n *Notifier) Report(ready bool, status string) {
	n.update(func() { n.ready, n.status = n.ready || ready, status })
}

// SetProblem adds a problem to the status line, until the next call. An empty one removes it.
func (n *Notifier) SetProblem(problem string) {
	n.update(func() { n.problem = problem })
}

// limitStart reports the unit as ready after readyWithin, unless ctx ends first. A node that waits
// for other hosts or for a server works as it should, and must neither hold up the boot nor be
// restarted for a start that has timed out.
func (n *Notifier) limitStart(ctx context.Context) {
	if retry.Sleep(ctx, readyWithin) {
		n.update(func() { n.ready = true })
	}
}

// update calls change in the queue, and sends what it has changed.
func (n *Notifier) update(change func()) {
	n.enqueue(func() {
		change()
		line := "STATUS=" + cli.OneLine(n.status)
		if n.problem != "" {
			line += "; " + cli.OneLine(n.problem)
		}
		if len(line) > maxStatusLine {
			line = strings.ToValidUTF8(line[:maxStatusLine], "") + "..."
		}

		switch {
		case n.ready && !n.readySent && !n.stopped:
			n.readySent = n.send(daemon.SdNotifyReady + "\n" + line)
		case line != n.lineSent:
			n.send(line)
		}
		n.lineSent = line
	})
}

// stopping announces the stop, and asks for the time that it may take, in case TimeoutStopSec is shorter.
func (n *Notifier) stopping(shutdown time.Duration) {
	n.enqueue(func() {
		n.stopped = true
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
	if n.enabled() {
		n.queue.Flush(async.FlushTime)
	}
}

func (n *Notifier) enabled() bool { return n.queue != nil }

func (n *Notifier) enqueue(f func()) {
	if n.enabled() {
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
