package redial

import (
	"context"
	"math/rand/v2"
	"time"

	"highlander/internal/hooks"
)

const (
	// stopgapTime is how long a node that does not rest may use a stopgap after a full server has refused a
	// login. It is less than the default TTL, so the node tries a login before it gives a holder up.
	stopgapTime = 10 * time.Second

	// The pause between logins to an overloaded server is this multiple of their duration, up to calmTime.
	pausePerLoginTime = 8

	// calmTime is how long after a stall a resting node trusts its connection again, if the holders renew there.
	calmTime = time.Minute

	// promptLogin is how long a login to a sound server takes at most, and how long its result stays fresh.
	promptLogin = 1500 * time.Millisecond
)

// trust decides whether the connection of a [Primary] is a stopgap, and when to replace it. It does no I/O.
//
// A stall makes the connection a stopgap, and only a login after the stall ends that. The exception is a
// resting node that sees the holders renew: it is where they are, and they find the primary for it. If it
// logged in anyway, a crowd would overload a slow server, and could get to a new primary without the holders.
type trust struct {
	isStopgap   bool
	stalledAt   time.Time     // of the latest stall
	freshUntil  time.Time     // the latest login vouches for stalls up to this time; zero before the first login
	loginTook   time.Duration // the duration of the latest login
	isSlowStart bool          // that was the first login, and it was slow

	refusal refusal // at refusedAt

	// Every node may use a stopgap for stopgapTime after each of these.
	refusedAt time.Time // by a full server, since the latest stall that the node has noticed
	pauseEnd  time.Time // of the pause after a slow login

	mustLogIn   bool      // the connection is to be replaced, even if the node rests
	isSwitching bool      // the store replaces it because of mustLogIn, and not after a time-out
	retryAt     time.Time // when the next login beside it is due

	// The first pause for an overload does not delay the search for a missing peer. The slow logins may only have
	// waited for the end of a hang, and the peer may be about to take over on a new primary.
	searchAt  time.Time // when that search is due; zero at all other times
	hasPaused bool      // the latest login has begun a pause
}

// refusal is what a failed login says about the server.
type refusal int

const (
	notFull refusal = iota
	perhapsFull
	full
)

// allowsStopgap lets a mere suspicion keep a child running, because a new primary knows that lease too.
func (r refusal) allowsStopgap(ctx context.Context) bool {
	return r == full || r == perhapsFull && hooks.RoleOf(ctx) == hooks.Holding
}

// loginInfo describes a login that has succeeded.
type loginInfo struct {
	began, ended time.Time
	isNew        bool // see NeedsNewConn
}

func (t *trust) noteStall(at time.Time) {
	if at.Sub(t.stalledAt) > calmTime {
		t.retryAt = at.Add(rand.N(restingLoginDelay)) // a crowd stalls at once
	}
	if at.After(t.stalledAt) {
		t.stalledAt = at
	}
	t.isStopgap = true
}

// update takes in what the node of ctx has noticed.
func (t *trust) update(ctx context.Context) {
	stall := hooks.StallOf(ctx)
	if stall.At.After(t.freshUntil) {
		t.noteStall(stall.At)
	}
	if t.isSlowStart && stall.AreWritesFast { // the server is not far away, so the login has waited
		now := time.Now()
		t.noteStall(now)
		t.isSlowStart, t.retryAt, t.pauseEnd = false, now, now
	}
	if stall.At.Sub(t.refusedAt) > promptLogin {
		t.refusedAt = time.Time{}
	}
	if t.isStopgap && followsHolders(ctx) && time.Since(t.stalledAt) > calmTime {
		t.isStopgap, t.freshUntil = false, time.Now()
	}
}

func followsHolders(ctx context.Context) bool {
	return hooks.IsResting(ctx) && !hooks.StallOf(ctx).AreHoldersSilent
}

// noteLogin judges the login whose connection the node is about to use.
//
// A login that has waited for a hanging server leads to where the primary was when the login began. It shows
// by taking much longer than the login before it. A fixed limit would reject every login to a distant or
// overloaded server.
func (t *trust) noteLogin(ctx context.Context, l loginInfo) {
	took := l.ended.Sub(l.began)
	isFirst, isSlow := t.freshUntil.IsZero(), took > promptLogin
	hasWaited := took >= 2*t.loginTook+Prompt
	predatesTimeout := !t.isSwitching && time.Since(l.ended) >= promptLogin
	isCurrent := l.isNew && !hasWaited && !predatesTimeout
	t.postponeLogin(ctx, l.ended) // the store may fetch the connection seconds later
	hadPaused := t.hasPaused
	t.hasPaused = false

	switch {
	case isFirst:
		t.isStopgap = false
	case isCurrent && isSlow:
		// Two slow logins in a row show an overload, which a login after each time-out would keep up for ever.
		if !hadPaused {
			t.searchAt = t.retryAt
		}
		t.pauseEnd, t.hasPaused = l.ended.Add(min(pausePerLoginTime*took, calmTime)), true
		t.isStopgap, t.retryAt = false, t.pauseEnd
	case isCurrent:
		t.isStopgap, t.refusedAt, t.pauseEnd = false, time.Time{}, time.Time{}
	case hasWaited && t.loginTook >= Prompt && hooks.RoleOf(ctx) == hooks.Holding:
		// Another login to a distant server could use up the lease, so the holder renews first.
		t.pauseEnd, t.retryAt = l.ended, l.ended.Add(promptLogin)
	}
	t.mustLogIn, t.loginTook, t.isSlowStart = false, took, isFirst && isSlow
	t.freshUntil = l.ended.Add(min(2*took+Prompt, promptLogin)) // time to read the records and renew
}

// isWorthASwitch reports whether a login should replace the connection. An unusually slow login has to be
// repeated while renewals wait, so the node does not give up a trusted connection for it.
func (t *trust) isWorthASwitch(l loginInfo) bool {
	return l.isNew && (t.isStopgap || l.ended.Sub(l.began) <= t.loginTook+promptLogin)
}

// noteFailure records a failed login. The refusal of a resting node does not count, so that the node tries
// again before it begins a lease.
func (t *trust) noteFailure(ctx context.Context, r refusal) {
	t.postponeLogin(ctx, time.Now())
	if r.allowsStopgap(ctx) && !hooks.IsResting(ctx) {
		t.refusal, t.refusedAt = r, time.Now()
	}
}

func (t *trust) postponeLogin(ctx context.Context, lastEnded time.Time) {
	longest := stopgapTime / 2
	if hooks.IsResting(ctx) {
		longest = restingPatience
	}
	t.retryAt, t.searchAt = lastEnded.Add(longest-rand.N(longest/2)), time.Time{}
}

func (t *trust) isServerFull(ctx context.Context) bool {
	return t.refusal.allowsStopgap(ctx) && time.Since(t.refusedAt) < stopgapTime
}

// queuePatience returns how long a login may stay unanswered beside a kept connection that has answered. A full
// server would have refused it by then, so the login probably waits at a proxy for that connection's place.
func (t *trust) queuePatience(ctx context.Context) time.Duration {
	if hooks.IsResting(ctx) || t.isServerFull(ctx) {
		return keepTime
	}
	return fullPause + 2*t.loginTook
}

// isUsable reports whether the node of ctx may use the connection.
func (t *trust) isUsable(ctx context.Context) bool {
	isAllowed := hooks.IsResting(ctx) || t.isServerFull(ctx) || time.Since(t.pauseEnd) < stopgapTime
	return !t.isStopgap || isAllowed
}

// prefersStopgap reports whether to wait for a kept connection instead of logging in. An overloaded
// server gets only a short time, because an overload often ends in a hang and a fail-over.
func (t *trust) prefersStopgap(ctx context.Context) bool {
	isPausing := time.Now().Before(t.pauseEnd) && time.Since(t.stalledAt) < restingLoginDelay
	return t.isStopgap && !t.mustLogIn && (isPausing || followsHolders(ctx))
}

// isLoginDue reports whether a login beside the connection is due within the given time. Most suspicions of a
// fail-over are wrong, so they do not make the connection a stopgap.
func (t *trust) isLoginDue(ctx context.Context, within time.Duration) bool {
	missesPeer, dueAt := hooks.StallOf(ctx).SuspectsFailOver, t.retryAt
	if missesPeer && !t.searchAt.IsZero() && t.searchAt.Before(dueAt) {
		dueAt = t.searchAt
	}
	return (t.isStopgap || missesPeer) && !followsHolders(ctx) && time.Until(dueAt) <= within
}
