package gossip

import (
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"highlander/gossip/internal/coordinator"
	"highlander/internal/sys/boottime"
)

const (
	// starvedAfter is the scheduling delay from which time-outs are unreliable: a check has
	// one second, and its goroutine has to run several times.
	starvedAfter = 250 * time.Millisecond

	// logStarvedAfter is the delay that is logged.
	logStarvedAfter = time.Second
)

// starvation finds out whether this process lacks CPU time or file descriptors, and logs that.
// Only the agent's goroutine uses it, except for noteError.
//
// The pauses of the agent are not enough to go by. The Go scheduler prefers a goroutine that a
// timer has woken, while one that waits for the network queues behind all that compute. So the
// agent may run on time and still hear of every answer seconds late.
type starvation struct {
	log      *slog.Logger
	patience time.Duration
	running  *sync.WaitGroup // waits for the probes

	probeStart time.Duration // of the newest probe
	probing    bool          // its result has not been taken yet
	probeEnd   atomic.Int64  // zero while it runs

	descriptorErr atomic.Pointer[error] // the last one since the previous check

	cpuReminder, descriptorReminder reminder
}

// check says whether the process is starved. lastTurn is how long the agent's last turn took, and
// pause is the time since its end.
func (s *starvation) check(now, lastTurn, pause time.Duration) bool {
	// If the agent is descheduled within a turn, there may be no probe under way to show it.
	delay := max(s.schedulingDelay(now), lastTurn)
	if longest := max(delay, pause); longest > logStarvedAfter && s.cpuReminder.due(0) {
		s.log.Warn("this node was starved of CPU time, or frozen", "for", longest.Round(time.Millisecond), "patience", s.patience)
	}

	err := s.descriptorErr.Swap(nil)
	if err != nil && s.descriptorReminder.due(0) {
		s.log.Warn("this node is starved of file descriptors", "error", *err, "patience", s.patience)
	}
	return delay > starvedAfter || err != nil
}

// schedulingDelay returns how long the newest probe has waited in the run queue, and starts the
// next probe when it is due.
func (s *starvation) schedulingDelay(now time.Duration) time.Duration {
	if s.probing {
		end := time.Duration(s.probeEnd.Swap(0))
		if end == 0 {
			return now - s.probeStart
		}
		s.probing = false
		return end - s.probeStart
	}

	if now-s.probeStart >= coordinator.TickEvery {
		s.probeStart = now
		s.probing = true
		s.running.Go(func() {
			runtime.Gosched() // to the end of the queue
			s.probeEnd.Store(int64(boottime.Now()))
		})
	}
	return 0
}

// noteError takes note of an error of a socket, which may be nil. Any goroutine may call it.
func (s *starvation) noteError(err error) {
	if lacksDescriptors(err) {
		s.descriptorErr.Store(&err)
	}
}

func lacksDescriptors(err error) bool {
	return isErrno(err, syscall.EMFILE, 10024) || isErrno(err, syscall.ENFILE, 10024)
}
