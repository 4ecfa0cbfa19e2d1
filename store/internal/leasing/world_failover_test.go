package leasing

import (
	"cmp"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

var (
	ruleLeavesFormer = suite.Rule{Kind: suite.Safety, Name: "a former primary is left"}
	ruleNoWayBack    = suite.Rule{Kind: suite.Safety, Name: "a stale name leads no node back"}
	ruleNoStop       = suite.Rule{Kind: suite.Waits, Name: "a short stall stops no child"}
	ruleNoMove       = suite.Rule{Kind: suite.Waits, Name: "no move without a fail-over"}
)

const (
	// faultAt is when the faults of a site begin. Its nodes have settled by then.
	faultAt = 30 * time.Second

	// leaveWithin is the time that a node has to move to the new primary once its logins lead there.
	leaveWithin = 90 * time.Second

	// siteStopWithin is the default time to stop, with which a child outlasts longestStall.
	siteStopWithin = 5 * time.Second
	longestStall   = 5 * time.Second

	forEver = time.Hour

	// lateHost is the host of a node that starts after the server's name has moved.
	lateHost = "late"
)

// site is the state and the plan of a world with two servers.
type site struct {
	old, next *server
	split     *split // nil unless monitors choose the primary

	isGroup       bool   // each connection answers under another name
	refusesWrites bool   // the old server refuses writes with an error
	commonName    string // if not "", both servers answer under this name

	moveAt, backAt time.Duration // when the name moves to the next server, and back; forEver if it does not
	wakeAt         time.Duration // the end of the old server's stall at faultAt
	crashes        int           // how many more nodes the aimed faults may kill

	byProbe   *process       // the process that is switching connections just now
	onArrival func(*process) // if not nil, called whenever a process connects to the next server

	// The first node on the next server.
	pioneer       *process
	pioneerProbed bool // a probe has led it there, so it has announced its move
	pioneerIsPeer bool // the others have seen it renew at the usual rate, and still await it after the stall

	isAnnouncementLost bool // the holder that probes has crashed, or has moved during a later stall

	stops int
}

// newSite returns a world whose nodes all want all ids, and start on the old server.
func newSite(seed uint64, nodes, ids, crowd int, tell func(string)) *world {
	w := newWorld(seed, faults{crowd: crowd}, 0, ids, 0, false)
	w.tell = tell
	w.site = &site{old: &server{name: "old", records: map[string]Record{}}, next: &server{name: "next"}, moveAt: forEver, backAt: forEver}
	for i := range nodes {
		w.boot(string(rune('a'+i)), 1)
		w.run(w.now + w.upTo(time.Second))
	}
	w.run(faultAt)
	return w
}

// resolve returns the server to which a login of p leads now.
func (w *world) resolve(p *process) *server {
	s, l := w.site, p.link
	mayBeStale := l.on == s.next && w.now < l.movedAt+l.strayFor || w.now < l.staleUntil
	isStale := mayBeStale && w.IntN(2) == 0
	if w.now < s.moveAt+l.lag || w.now >= s.backAt || isStale {
		return s.old
	}
	return s.next
}

func (w *world) noteArrival(p *process, at *server) {
	s := w.site
	switch {
	case at == s.next && s.pioneer == nil:
		hasComeBack := w.now > s.wakeAt+writeTimeout(worldTTL)
		s.pioneer, s.pioneerIsPeer = p, p.link.on != nil && !p.IsResting() && !hasComeBack
		s.pioneerProbed = s.byProbe == p && p.own.current.Moving
	case at == s.old && s.byProbe == p && w.now < s.backAt && w.now < p.link.movedAt+staleTime:
		w.breaks(ruleNoWayBack, p.name, " returns")
	}
	s.isAnnouncementLost = s.isAnnouncementLost || s.byProbe == p && w.now > s.wakeAt && w.now < s.old.commitsAt
	if p.link.on != nil {
		p.link.movedAt = w.now
	}
	if at == s.next && s.onArrival != nil {
		s.onArrival(p)
	}
}

// failOver promotes a copy of the old server, which hangs or cannot commit for a while and then goes on.
func (w *world) failOver(stall time.Duration, hangs bool, moveAfter time.Duration) {
	s := w.site
	s.wakeAt, s.moveAt = w.now+stall, w.now+moveAfter
	if s.old.commitsAt = s.wakeAt; hangs {
		s.old.answersAt = s.wakeAt
	}
	s.next.records = maps.Clone(s.old.records)
}

func (w *world) stall(s *server, d time.Duration) {
	w.say(nil, s.name, "STALLS for", d)
	if s.commitsAt = w.now + d; w.IntN(3) > 0 {
		s.answersAt = s.commitsAt
	}
}

// aimAtProbe may cause a fault just after a probe or a move has begun.
func (w *world) aimAtProbe(p *process) {
	s := w.site
	if !w.aimed || w.now > faultAt+time.Minute || w.IntN(3) > 0 {
		return
	}
	w.after(w.upTo([]time.Duration{2 * maxDelay, 2 * time.Second}[w.IntN(2)]), func() {
		switch on := p.link.on; {
		case p.dead:
		case s.moveAt != forEver && s.crashes > 0 && w.IntN(2) == 0:
			s.crashes--
			s.isAnnouncementLost = s.isAnnouncementLost || p.link.on == s.old && p.IsHolding()
			w.crashes(p)
		case s.moveAt != forEver && w.IntN(2) == 0:
			w.input(p, 0, func() { p.HandleWatchError(); w.reconnect(p) })
		case w.now > on.commitsAt+worldTTL/2:
			w.stall(on, w.upTo(longestStall))
		}
	})
}

// drawLoginFaults spoils the logins of all nodes alike, of one node, or of none.
func (w *world) drawLoginFaults(until time.Duration) {
	fault, loginTime := loginFault(w.IntN(int(numLoginFaults))), time.Duration(w.IntN(3))*time.Second
	for _, p := range [][]*process{w.nodes, {w.nodes[w.IntN(len(w.nodes))]}, nil}[w.IntN(3)] {
		p.link.fault, p.link.faultUntil = fault, until
	}
	for _, p := range w.nodes {
		p.link.loginTime = loginTime
	}
	w.say(nil, "logins take", loginTime, "and some have fault", fault, "until", until)
}

// playStalls repeatedly stalls a server that remains the primary, while logins may fail at random.
func (w *world) playStalls() {
	s := w.site
	s.isGroup = w.IntN(4) == 0
	w.drawLoginFaults(forEver)
	for range 4 {
		w.run(max(w.now, s.old.commitsAt) + worldTTL/2 + w.upTo(20*time.Second))
		if w.now > s.old.commitsAt+worldTTL/2 {
			w.stall(s.old, longestStall-w.upTo(longestStall/2))
		}
	}
	w.run(w.now + time.Minute)

	// A node may change to another member of a group in an outage, but not afterwards.
	moves := func(l *link) int { return l.moves }
	allowed := 0
	if s.isGroup {
		allowed = w.total(moves)
	}
	if w.run(w.now + routineInterval); w.total(moves) > allowed {
		w.breaks(ruleNoMove, w.total(moves)-allowed, " needless moves")
	}
	if s.stops > 0 {
		w.breaks(ruleNoStop, s.stops, " children were stopped")
	}
	w.checkSettled(s.old)
}

// playFailOver replaces a primary that stays writable.
func (w *world) playFailOver() {
	s := w.site
	stall := time.Duration(min(w.IntN(4), 1)) * w.upTo(20*time.Second)
	w.failOver(stall, w.IntN(3) > 0, w.upTo(20*time.Second))
	w.say(nil, "FAILS OVER: it wakes at", s.wakeAt, "and the name moves at", s.moveAt)
	s.crashes = min(1, len(w.nodes)-2)
	w.drawLoginFaults(s.moveAt + time.Duration(w.IntN(2))*w.upTo(time.Minute))

	reachedAt := s.moveAt
	for _, p := range w.nodes {
		l := p.link
		if w.IntN(8) == 0 {
			l.lag = w.upTo(time.Minute)
		}
		if w.IntN(4) == 0 {
			l.strayFor = w.upTo(staleTime)
		}
		if l.fault == loginDenied {
			w.after(l.faultUntil-w.now, func() { l.password++ })
		}
		reachedAt = max(reachedAt, s.moveAt+l.lag, l.faultUntil)
	}
	if w.IntN(2) == 0 {
		w.after(s.moveAt-w.now+w.upTo(5*time.Second), func() { w.boot(lateHost, 1) })
	}
	w.run(reachedAt + leaveWithin)
	w.checkSettled(s.next)

	if w.IntN(4) == 0 {
		w.say(nil, "SWITCHES BACK")
		s.backAt, s.old.records = w.now, maps.Clone(s.next.records)
		w.run(w.now + leaveWithin + staleTime) // the name may be stale, and nobody works there yet
		w.checkSettled(s.old)
	}
}

// playStaleName replaces a primary that stays writable. For up to a minute after a node has moved, its
// connections to the next server break, and half of its logins reach the old one.
func (w *world) playStaleName() {
	s := w.site
	w.aimed = false // those faults cause moves without an announcement, of which a stale name leaves no sign
	w.failOver(0, false, 0)
	w.say(nil, "FAILS OVER")
	for _, p := range w.nodes {
		p.link.loginTime = time.Duration(w.IntN(2)) * w.upTo(loginHeadStart)
		if w.IntN(4) == 0 {
			p.link.lag = w.upTo(routineInterval + worldTTL)
		}
	}
	startsLate := w.IntN(2) == 0
	s.onArrival = func(p *process) {
		if p.host == lateHost {
			return
		}
		p.link.staleUntil = cmp.Or(p.link.staleUntil, w.now+w.upTo(staleTime))
		pause := w.upTo([]time.Duration{4 * maxDelay, 2 * worldTTL}[w.IntN(2)])
		w.input(p, pause, func() {
			if w.now < p.link.staleUntil && p.link.on == s.next && p.link.watched == s.next {
				p.HandleWatchError()
				w.reconnect(p)
			}
		})
		w.after(time.Second, func() { // a node that has not moved yet would have no sign of the late node
			if startsLate && !slices.ContainsFunc(w.nodes, func(p *process) bool { return p.link.on == s.old }) {
				startsLate = false
				w.boot(lateHost, 1)
			}
		})
	}
	w.run(w.now + routineInterval + worldTTL + staleTime + leaveWithin)
	w.checkSettled(s.next)
}

// checkSettled checks that all nodes are on the primary, and that each id has one child.
func (w *world) checkSettled(primary *server) {
	for _, p := range w.nodes {
		if !p.dead && p.link.on != primary {
			w.breaks(ruleLeavesFormer, p.name, " is not on ", primary.name)
		}
	}
	for _, id := range w.ids {
		if !slices.ContainsFunc(w.nodes, func(p *process) bool { return p.has(id, w.now) }) {
			w.breaks(ruleRecovery, id, " has no child")
		}
	}
}

func simulateSite(profile string, seed uint64, tell func(string)) (w *world) {
	nodes, ids, crowd := 2+int(seed/2%4), 1+int(seed/8%3), 0
	if seed/24%3 == 0 {
		nodes, crowd = nodes+4, 3
	}
	w = newSite(seed, nodes, ids, crowd, tell)
	w.aimed = *simAim > 0 && seed%*simAim == 0
	defer func() {
		if cause := recover(); cause != nil {
			w.breaks(ruleNoPanic, cause, "\n", string(debug.Stack()))
		}
	}()
	siteProfiles[profile](w)
	w.trace.finish(fmt.Sprint(profile, "/", seed))
	return w
}

var siteProfiles = map[string]func(*world){
	"stalls":     (*world).playStalls,
	"fail-over":  (*world).playFailOver,
	"stale-name": (*world).playStaleName,
	"split":      (*world).playSplit,
}

// In this run, all nodes of a crowd give their ids up, and so rest.
func TestRestingNodeThatIsLeftBehindKeepsProbing(t *testing.T) {
	const profile, seed = "fail-over", 8072
	report(t, simulateSite(profile, seed, nil), profile, seed)
}

// TestOnePrimaryWhateverHappens simulates short stalls, which must stop no child, fail-overs in which nothing
// fences the former primary, and netsplits under monitors. To see what happens in one cluster:
//
//	go test ./store/internal/leasing -v -run WhateverHappens -profile fail-over -seed 7
func TestOnePrimaryWhateverHappens(t *testing.T) {
	for profile := range siteProfiles {
		if *simProfile != "" && *simProfile != profile {
			continue
		}
		t.Run(profile, func(t *testing.T) {
			if *simSeed != 0 {
				report(t, simulateSite(profile, *simSeed, func(line string) { t.Log(line) }), profile, *simSeed)
				return
			}
			for n := range *simSeeds/8 + 1 {
				seed := *simFirstSeed + n
				report(t, simulateSite(profile, seed, nil), profile, seed)
			}
		})
	}
}
