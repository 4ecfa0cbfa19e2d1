package cron

import (
	"crypto/rand"
	"slices"
	"strings"
	"time"
)

// action is what an operator asks of a job.
type action string

const (
	actionTrigger action = "trigger"
	actionPause   action = "pause"
	actionResume  action = "resume"
	actionReset   action = "reset"
	actionStop    action = "stop"
)

// request is a message to the holder of a job: "cron ACTION KEY". The key is random, and the
// same when the message is sent again.
type request struct {
	action action
	key    string
}

const keyLen = 8

func newRequest(a action) request { return request{action: a, key: rand.Text()[:keyLen]} }

func (r request) String() string { return "cron " + string(r.action) + " " + r.key }

func parseRequest(message string) (request, bool) {
	words := strings.Fields(message)
	if len(words) != 3 || words[0] != "cron" || len(words[2]) != keyLen {
		return request{}, false
	}
	return request{action: action(words[1]), key: words[2]}, true
}

// reply is saved together with the effect of a request. It tells the sender that the request has
// arrived, and every holder not to apply it again.
type reply struct {
	Key     string `json:"k"`
	Refused bool   `json:"r,omitempty"`
}

// maxReplies is how many requests may overtake one before its sender has seen the reply.
const maxReplies = 6

func (s *state) replyTo(r request) (reply, bool) {
	i := slices.IndexFunc(s.Replies, func(given reply) bool { return given.Key == r.key })
	if i < 0 {
		return reply{}, false
	}
	return s.Replies[i], true
}

// handleRequest applies a request, unless that was done before, and reports whether it had an effect.
func (l *ledger) handleRequest(now time.Time, r request) (applied bool) {
	if _, done := l.replyTo(r); done {
		return false
	}

	switch r.action {
	case actionTrigger:
		applied = l.trigger(now)
	case actionPause:
		if !l.Paused || l.ByCrontab {
			l.PausedAt = milliOf(now)
		}
		l.setPaused(now, true)
		l.ByCrontab, applied = false, true
	case actionResume:
		if applied = !l.crontabPaused; applied {
			if l.Paused {
				l.ResumedAt = milliOf(now)
			}
			l.setPaused(now, false)
		}
	case actionReset:
		applied = l.reset(now)
	case actionStop: // the holder stops the attempts
		applied = len(l.openRuns()) > 0 || l.inBackground > 0 || l.missQueuedTicks(now) || l.hasDaemons
		l.endRetries()
	default: // of a later release
		return false
	}
	l.log.Info("job got a request", "action", r.action, "applied", applied)
	l.Replies = slices.Insert(l.Replies[:min(len(l.Replies), maxReplies-1)], 0, reply{Key: r.key, Refused: !applied})
	l.changed = true
	return applied
}

// trigger opens a run beside the schedule, if there is room for one. While the run waits in the queue, it
// is stored like a run that was given back, which the holders of all releases start.
func (l *ledger) trigger(now time.Time) bool {
	run := entry{Tick: milliOf(now), Manual: true}
	if l.queueClient.isWaiting() && !l.mayBegin(now, now) { // the run that is queued will do the work
		return false
	}
	if !l.hasRoom() {
		run.Outcome = Skipped
		l.record(run)
		return false
	}

	run.Outcome = Interrupted
	l.openRun(&run)
	l.RetryAt = milliOf(now)
	l.prepareUnlessQueued(now)
	return true
}

func (l *ledger) setPaused(now time.Time, paused bool) {
	if paused {
		l.missQueuedTicks(now) // they were due before the pause
	}
	last := l.Last
	if l.Paused && !paused { // no catch-up
		if count, latest := ticksBetween(l.plan.schedule, l.Last, now); count > 0 {
			l.count(countPaused, count)
			last = latest
		}
	}
	l.Paused = paused
	l.setLast(l.plan, last)
}

// reset acknowledges the job's failures, and forgets a last tick that is in the future. It leaves any
// other last tick alone, as that could repeat a tick.
func (l *ledger) reset(now time.Time) bool {
	wasAhead := isAhead(l.Last, now)
	if wasAhead {
		l.setLast(l.plan, now)
	}
	return l.acknowledge(now) || wasAhead
}
