//go:build unix

package guard

import (
	"encoding/gob"
	"io"
	"math"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"highlander/internal/boottime"
)

// message goes through the pipes between highlander and the guard.
type message struct {
	Kind kind

	Session   Session        // msgSetup
	Inherited []int          // msgSetup: the numbers that commands expect for the descriptors from fdInherited on
	Command   Command        // msgStart
	Keep      bool           // msgStart: what the main process leaves behind keeps running
	Cgroup    cgroup         // msgStart: of the command
	Deadline  instant        // msgStart, msgDeadline
	Signal    syscall.Signal // msgSignal
	PID       int            // msgStarted: the command, and its process group
	Exit      Exit           // msgExited
	Others    bool           // msgExited: processes that the command forked are still there
	Errno     syscall.Errno  // msgGone: why it could not be started
	Expired   bool           // msgGone: killed at the deadline, or too late to start
}

type kind uint8

const (
	// From highlander.
	msgSetup    kind = iota + 1 // the first message: what does not change
	msgStart                    // start a command
	msgDeadline                 // until when the command may live
	msgSignal                   // signal the main process; SIGKILL ends all of the command
	msgStop                     // send the stop signal, and SIGKILL when the time is up

	// From the guard.
	msgReady   // the guard takes messages
	msgStarted // the command runs
	msgExited  // the main process of the command ended
	msgGone    // nothing of the command is left
)

// receive calls take with each message from r until r ends.
func receive(r io.ReadCloser, take func(message)) {
	defer r.Close()
	for dec := gob.NewDecoder(r); ; {
		var m message
		if dec.Decode(&m) != nil {
			return
		}
		take(m)
	}
}

// instant is a moment on the boot clock, in nanoseconds: the same for all processes of
// this machine, also while it sleeps.
type instant int64

const never instant = math.MaxInt64

// now does not use boottime.Now, which counts from the start of each process where this is not
// Linux: highlander and the guard must mean the same moment.
func now() instant {
	var ts unix.Timespec
	_ = unix.ClockGettime(bootClock, &ts) // the clock exists, so it cannot fail
	return instant(ts.Nano())
}

// instantOf converts t. A freeze between the readings of the two clocks makes the result earlier.
func instantOf(t time.Time) instant {
	boot := now()
	return boot + instant(boottime.Until(t))
}

func (i instant) passed() bool { return now() >= i }
