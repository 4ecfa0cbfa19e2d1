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
func (m *stateMachine) handleRequest(now time.Time, r request) (applied bool) {
	if _, done := m.replyTo(r); done {
		return false
	}

	switch r.action {
	case actionTrigger:
		applied = m.trigger(now)
	case actionPause:
		if !m.Paused || m.ByCrontab {
			m.PausedAt = milliOf(now)
		}
		m.setPaused(now, true)
		m.ByCrontab, applied = false, true
	case actionResume:
		if applied = !m.crontabPaused; applied {
			if m.Paused {
				m.ResumedAt = milliOf(now)
			}
			m.setPaused(now, false)
		}
	case actionReset:
		applied = m.reset(now)
	case actionStop: // the holder stops the attempts
		applied = len(m.openRuns()) > 0 || m.inBackground > 0 || m.missQueuedTicks(now) || m.hasDaemons
		m.endRetries()
	default: // of a later release
		return false
	}
	m.log.Info("job got a request", "action", r.action, "applied", applied)
	m.Replies = slices.Insert(m.Replies[:min(len(m.Replies), maxReplies-1)], 0, reply{Key: r.key, Refused: !applied})
	m.changed = true
	return applied
}

// trigger opens a run beside the schedule, if there is room for one. While the run waits in the queue, it
// is stored like a run that was given back, which the holders of all releases start.
func (m *stateMachine) trigger(now time.Time) bool {
	run := entry{Tick: milliOf(now), Manual: true}
	if m.queueClient.isWaiting() && !m.takeSlotIfNeeded(now, now) { // the run that is queued will do the work
		return false
	}
	if !m.canOpenRun() {
		run.Outcome = Skipped
		m.record(run)
		return false
	}

	run.Outcome = Interrupted
	m.openRun(&run)
	m.RetryAt = milliOf(now)
	m.prepareUnlessQueued(now)
	return true
}

func (m *stateMachine) setPaused(now time.Time, paused bool) {
	if paused {
		m.missQueuedTicks(now) // they were due before the pause
	}
	last := m.Last
	if m.Paused && !paused { // no catch-up
		if count, latest := ticksBetween(m.plan.schedule, m.Last, now); count > 0 {
			m.count(countPaused, count)
			last = latest
		}
	}
	m.Paused = paused
	m.setLast(m.plan, last)
}

// reset acknowledges the job's failures, and forgets a last tick that is in the future. It leaves any
// other last tick alone, as that could repeat a tick.
func (m *stateMachine) reset(now time.Time) bool {
	wasAhead := isAhead(m.Last, now)
	if wasAhead {
		m.setLast(m.plan, now)
	}
	return m.acknowledge(now) || wasAhead
}
