package leasing

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// A world with a site has two servers in place of the world's one. A connection stays on its server, and only a
// login can lead elsewhere. This file plays the part of the servers and the stores; world_failover_test.go has the
// faults and the checks.

// server is a primary that always accepts writes, unless it stalls.
type server struct {
	name     string
	records  map[string]Record
	revision int

	answersAt time.Duration // it hangs until then
	commitsAt time.Duration // it answers reads and logins, but writes wait until then
}

func (s *server) snapshot() []Record {
	all := slices.Collect(maps.Values(s.records))
	sortBy(all, Record.Key)
	return all
}

// loginFault is what happens to a login.
type loginFault int

const (
	loginWorks loginFault = iota
	loginRefused
	loginHeld
	loginDenied
	loginFull
	numLoginFaults
)

// link is the store of a process.
type link struct {
	on      *server // the server of its connection; nil before the first login
	watched *server // the server of its last snapshot
	found   *server // the server found by the probe that waits for Ready.Switch
	name    string  // the name under which the server has answered

	loginTime  time.Duration
	fault      loginFault
	faultUntil time.Duration
	password   byte

	lag        time.Duration // how much later this process sees the server's name move
	strayFor   time.Duration // for this long after its move, half of its logins from the next server reach the old one
	staleUntil time.Duration // until then, half of all its logins reach the old server
	movedAt    time.Duration

	replicas int // a load balancer sends this many logins to replicas before each that reaches the primary
	logins   int

	reachesOldAt                         time.Duration // a netsplit separates it from the old server until then
	queued                               []Record      // its writes during that split, which go to the server that it reaches next
	monitorsSilentFrom, monitorsSilentTo time.Duration

	probes, moves int
}

// answersAt returns the time until which p gets no answer from a server.
func (w *world) answersAt(p *process, s *server) time.Duration {
	if s == w.site.old {
		return max(s.answersAt, p.link.reachesOldAt)
	}
	return s.answersAt
}

const (
	loginHeadStart = 250 * time.Millisecond // over a kept connection
	loginRepeat    = 2 * time.Second        // a login that gets no answer is repeated
	reconnectPause = 250 * time.Millisecond
)

// logIn calls done when a login of p has ended. The server is nil unless the outcome is ProbeAnswered.
func (w *world) logIn(p *process, isWanted func() bool, done func(*server, ProbeOutcome)) {
	l, s := p.link, w.resolve(p)
	fault := l.fault
	if w.now >= l.faultUntil {
		fault = loginWorks
	}
	if l.logins++; l.logins%(l.replicas+1) != 0 {
		fault = loginRefused
	}
	wait := max(0, w.answersAt(p, s)-w.now)
	switch {
	case p.dead || !isWanted():
	case fault == loginRefused:
		w.after(w.delay(), func() { done(nil, ProbeFailed) })
	case fault == loginHeld || wait > loginRepeat:
		w.after(loginRepeat, func() { w.logIn(p, isWanted, done) })
	case fault == loginWorks:
		w.after(wait+l.loginTime+w.delay(), func() { done(s, ProbeAnswered) })
	default:
		outcome := map[loginFault]ProbeOutcome{loginDenied: ProbeDenied, loginFull: ProbeBusy}[fault]
		w.after(wait+l.loginTime+w.delay(), func() { done(nil, outcome) })
	}
}

// reconnect begins a watch of p on its old or a new connection, whichever answers first (rule Keep).
func (w *world) reconnect(p *process) {
	p.watch++
	p.watchHangs, p.news = true, 0
	watch := p.watch
	isWanted := func() bool { return p.watch == watch && p.watchHangs && !p.dead }
	begin := func(s *server) {
		if isWanted() {
			w.watchOn(p, s)
		}
	}

	if s := p.link.on; s != nil {
		w.after(max(loginHeadStart, w.answersAt(p, s)-w.now+w.delay()), func() { begin(s) })
	}
	var logIn func()
	logIn = func() {
		w.logIn(p, isWanted, func(s *server, _ ProbeOutcome) {
			if s != nil {
				begin(s)
			} else if isWanted() {
				w.input(p, 0, p.HandleWatchError)
				w.after(reconnectPause, logIn)
			}
		})
	}
	logIn()
}

func (w *world) watchOn(p *process, s *server) {
	l := p.link
	if s != l.on || l.name == "" {
		w.say(p, "connects to", s.name)
		w.noteArrival(p, s)
		l.on, l.name = s, w.nameOf(s)
	}
	p.watchHangs = false
	w.report(p, Changes{All: true, Server: l.name, Records: s.snapshot()})
	for _, r := range l.queued {
		w.storeOn(s, r)
	}
	l.queued = nil
}

// nameOf returns the name under which a server answers a new connection.
func (w *world) nameOf(s *server) string {
	if w.site.split != nil {
		return ""
	}
	if w.site.isGroup {
		return fmt.Sprint("member ", w.Uint64())
	}
	return cmp.Or(w.site.commonName, s.name)
}

func (w *world) report(p *process, changes Changes) {
	watch, s := p.watch, p.link.on
	p.news = max(p.news, w.now+w.delay(), w.answersAt(p, s))
	w.input(p, p.news-w.now, func() {
		if l := p.link; p.watch == watch {
			changes.Forgot, l.watched = l.watched != nil && l.watched != s, s
			p.HandleChanges(changes)
		}
	})
}

// sendOnLink sends a compare-and-swap to the server of p's last snapshot. A write that times out is still
// stored.
func (w *world) sendOnLink(p *process, r Record) {
	s, watch := p.link.watched, p.watch
	if s != p.link.on {
		return
	}
	if s == w.site.old && w.site.refusesWrites {
		w.input(p, w.delay(), func() { p.SetServerCause(""); p.HandleWriteError() })
		return
	}
	if s == w.site.old && w.now < p.link.reachesOldAt {
		p.link.queued = append(p.link.queued, r)
	}
	takes := max(w.delay(), w.answersAt(p, s)-w.now, s.commitsAt-w.now)
	if timeout := p.SwapTimeout(); takes > timeout {
		w.input(p, timeout, func() {
			if p.HandleWriteError(); p.watch == watch && !p.watchHangs {
				w.reconnect(p)
			}
		})
	}
	w.after(takes, func() {
		if w.site.split != nil {
			found := w.isolationOf(p)
			w.input(p, w.delay(), func() { p.SetIsolation(found) })
		}
		w.storeOn(s, r)
	})
}

// storeOn compares and swaps a record, and reports the change.
func (w *world) storeOn(s *server, r Record) {
	if s.records[r.key].revision != r.revision {
		return
	}
	s.revision++
	if r.revision = fmt.Sprint(s.name, s.revision); r.isEmpty() {
		r.revision = ""
		delete(s.records, r.key)
	} else {
		s.records[r.key] = r
	}
	if w.tell != nil {
		w.say(nil, s.name, "has", r.Encode())
	}
	for _, q := range w.nodes {
		if q.link.on == s && !q.watchHangs && !q.dead {
			w.report(q, Changes{Records: []Record{r}})
		}
	}
}

// followPrimary does for p what package store does with a Ready.
func (w *world) followPrimary(p *process, do Ready) {
	l := p.link
	if do.Switch {
		w.say(p, "MOVES")
		l.moves++
		p.watch++
		w.site.byProbe = p
		w.watchOn(p, l.found)
		w.site.byProbe = nil
	}
	if do.LeftBehind {
		w.say(p, "is left behind")
	}
	if do.Switch || do.Probe != nil {
		w.aimAtProbe(p)
	}
	if do.Probe == nil {
		return
	}

	result := ProbeResult{Outcome: ProbeDenied, Credential: Credential{1, l.password}}
	if result.Credential == do.Probe.Denied {
		w.input(p, 0, func() { p.HandleProbe(result) })
		return
	}
	w.say(p, "probes")
	l.probes++
	w.logIn(p, func() bool { return true }, func(s *server, outcome ProbeOutcome) {
		if result.Outcome = outcome; s != nil {
			result.Server, result.Sessions = w.nameOf(s), s.snapshot()
		}
		w.input(p, w.delay(), func() {
			w.say(p, "has probed:", outcome, result.Server)
			if p.HandleProbe(result) {
				l.found = s
			}
		})
	})
}
