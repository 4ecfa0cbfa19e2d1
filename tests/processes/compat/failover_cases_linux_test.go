package compat

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// fault is what happens to the old primary at second 0.
type fault string

const (
	dies         fault = "dies"
	fallsSilent  fault = "silent"
	hangs        fault = "hangs"       // it still accepts writes when it wakes
	cannotCommit fault = "no-commit"   // it answers reads, and commits again when it wakes
	neverHangs   fault = "never-hangs" // it stays writable, and keeps its connections
	isSlow       fault = "slow"        // round trips take 300 ms until it wakes, and it stays the primary
	stalls       fault = "stalls"      // it hangs too briefly to end a lease, and stays the primary
	isFull       fault = "full"        // it accepts no more logins, hangs until it wakes, and stays the primary
)

// route is how new connections reach the successor, which is the server that replaces the old primary. The
// moment from which they reach it is called the move.
type route string

const (
	nameMoves     route = "name"
	proxySwitches route = "proxy"   // a proxy sends them to the old primary until the move
	proxyHolds    route = "holds"   // a proxy accepts them from second 1 to the move, but never answers
	proxyRefuses  route = "refuses" // a proxy closes them from second 1 to the move
	pgBouncer     route = "pgbouncer"
)

// failOver is one case of TestFailOvers.
type failOver struct {
	server     string // one of servers.Kinds
	ownClient  bool   // the program passes its own client instead of a URL
	fault      fault
	route      route
	move, wake int // seconds after the fault
	ttl        int // seconds; 12 if zero
	isCrowd    bool
	ridesOut   bool
	lateNode   bool  // one more node starts after the move
	stall      stall // used only if fault == stalls

	keepsChild bool // no child may be stopped
}

// fixedFailOvers are the cases that run in CI.
var fixedFailOvers = []failOver{
	{server: "postgres", fault: hangs, route: proxySwitches, move: 5, wake: 9, lateNode: true},
	{server: "redis", ownClient: true, fault: cannotCommit, route: proxyRefuses, move: 7, wake: 14, lateNode: true},
	{server: "postgres", fault: fallsSilent, route: nameMoves, move: 6},
	{server: "mysql", ownClient: true, fault: hangs, route: nameMoves, move: 5, wake: 9, lateNode: true},
	{server: "mysql", ownClient: true, fault: hangs, route: nameMoves, move: 10, wake: 9},
	{server: "redis", fault: hangs, route: proxySwitches, move: 5, wake: 9, isCrowd: true},
	{server: "mysql", fault: hangs, route: proxyRefuses, move: 12, wake: 9, lateNode: true},
	{server: "mysql", fault: cannotCommit, route: nameMoves, move: 7, wake: 99, ttl: 22, keepsChild: true},
	{server: "postgres", fault: cannotCommit, route: nameMoves, move: 9, wake: 99, ttl: 22, keepsChild: true},
	{server: "postgres", ownClient: true, fault: hangs, route: proxyHolds, move: 12, wake: 9, lateNode: true},
	{server: "mysql", ownClient: true, fault: hangs, route: proxyHolds, move: 19, wake: 13, ridesOut: true, lateNode: true},
	{server: "postgres", fault: fallsSilent, route: pgBouncer, move: 6},
	{server: "postgres", fault: cannotCommit, route: nameMoves, move: 7, wake: 99, isCrowd: true, ridesOut: true, lateNode: true},

	{server: "redis", fault: stalls, stall: stall{length: milliseconds(4300), condition: rotated}, keepsChild: true},
	{server: "mysql", fault: stalls, stall: stall{length: milliseconds(4300), condition: slowLogin, delay: seconds(2)}, keepsChild: true},
	{server: "postgres", fault: stalls, stall: stall{length: milliseconds(4300), condition: supavisorFull}, keepsChild: true},
}

func drawFailOver(seed uint64) failOver {
	r := rand.New(rand.NewPCG(seed, 0))
	f := failOver{
		server:   pick(r, "postgres", "postgres", "postgres", "mysql", "mysql", "redis", "redis", pick(r, "etcd", "kubernetes", "nats")),
		move:     1 + r.IntN(20),
		wake:     1 + r.IntN(20),
		isCrowd:  r.IntN(4) == 0,
		ridesOut: r.IntN(4) == 0,
		lateNode: r.IntN(2) == 0,
	}

	faults := []fault{dies, fallsSilent, hangs, hangs, hangs, isSlow}
	if f.hasPrimary() {
		f.ownClient = r.IntN(3) == 0
		faults = append(faults, cannotCommit, cannotCommit, isFull)
	}
	f.fault = pick(r, faults...)

	routes := []route{nameMoves, proxySwitches, proxyHolds, proxyRefuses}
	if f.staysPrimary() {
		routes, f.move, f.lateNode = []route{proxySwitches}, 0, false
	}
	if f.server == "postgres" && f.fault != isFull {
		routes = append(routes, pgBouncer)
	}
	f.route = pick(r, routes...)
	if f.fault == dies || f.fault == fallsSilent {
		f.wake = 0
	}

	// These trials are long, and therefore rare.
	if f.hasPrimary() && r.IntN(12) == 0 {
		f.fault, f.route, f.wake = neverHangs, pick(r, nameMoves, proxySwitches), 0
		f.move, f.lateNode = 1+r.IntN(20), r.IntN(2) == 0
	}
	return f
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func (f failOver) String() string {
	name := fmt.Sprintf("%s,%s,%s,move=%d,wake=%d", f.server, f.fault, f.route, f.move, f.wake)
	if f.fault == stalls {
		name = fmt.Sprintf("%s,%s,%v", f.server, f.fault, f.stall)
	}
	for i, isSet := range []bool{f.ownClient, f.isCrowd, f.ridesOut, f.lateNode} {
		if isSet {
			name += []string{",client", ",crowd", ",ride-out", ",late"}[i]
		}
	}
	return name
}

// hasPrimary reports whether this kind of server has a primary, so that the successor is a second server. The
// other kinds replicate by consensus, so their old and new addresses lead to the same records.
func (f failOver) hasPrimary() bool {
	return slices.Contains([]string{"postgres", "mysql", "redis"}, f.server)
}

func (f failOver) staysPrimary() bool {
	return f.fault == isSlow || f.fault == isFull || f.fault == stalls
}

// needsFencing reports whether a node may keep using the old primary after the move. That can happen if the old
// primary never hangs, if it wakes before every node has timed out, or if it wakes while new connections still
// lead to it. In these cases, no release can rule out a second child.
func (f failOver) needsFencing() bool {
	if f.fault == neverHangs {
		return true
	}
	if !f.hasPrimary() || f.fault != hangs && f.fault != cannotCommit {
		return false
	}
	return !f.timesOut() || f.wake <= f.move && !f.blocksLogins()
}

// timesOut reports whether the old primary wakes so late that each node has noticed the stall.
func (f failOver) timesOut() bool { return f.wake >= 6 }

// mustRecover reports whether the trial must end with one child, and with every node on the primary.
func (f failOver) mustRecover() bool {
	if f.fault == isFull || f.fault == stalls { // a node that has lost its connection may be unable to log in
		return false
	}
	// Without a time-out, only a routine probe finds the successor, and an ordinary trial may end before that.
	return !f.needsFencing() || f.timesOut() || f.fault == neverHangs
}

func (f failOver) blocksLogins() bool { return f.route == proxyHolds || f.route == proxyRefuses }

// staysTogether reports whether all nodes must use the same server, so that no second child starts.
func (f failOver) staysTogether() bool { return (f.timesOut() || f.fault == neverHangs) && !f.lateNode }

func (f failOver) leaseTime() time.Duration { return seconds(cmp.Or(f.ttl, 12)) }

// duration returns the length of the trial, which is long enough for the cluster to give up on a node that uses
// the wrong server. If wake is above 20, the trial ends without waking the old primary.
func (f failOver) duration() time.Duration {
	if f.fault == neverHangs { // a holder probes about once a minute
		return seconds(f.move + 90)
	}
	if f.fault == stalls {
		return f.stall.length + seconds(15)
	}
	if f.wake > 20 {
		return seconds(f.move + 30)
	}
	return seconds(max(f.move, f.wake) + 30)
}

func (f failOver) nodeNames() (names []string) {
	size := 3
	if f.isCrowd {
		size = 15
	}
	for i := range size {
		names = append(names, fmt.Sprint("n", i))
	}
	return names
}

func seconds(n int) time.Duration { return time.Duration(n) * time.Second }
