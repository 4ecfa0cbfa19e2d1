package gossip

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/gossip/internal/coordinator"
	"highlander/internal/sys/boottime"
)

// agent drives the coordinator.Node of this process. One goroutine owns the node, the
// leases and the links. It runs the posted inputs, and then does what node.Ready returns.
type agent struct {
	c             *Cluster
	node          *coordinator.Node
	leases        map[uint64]*clusterLease             // by claim number
	results       map[uint64]chan<- coordinator.Result // by Seq; each has room for its result
	links         map[coordinator.Stream]*link
	checks        map[string]*check // that are running, by the name of the node
	lifeline      lifeline
	starvation    *starvation
	stalls        *stalls
	slowReminders map[string]*reminder // by the name of the node
	sideLog       sideLog
	turnBegan     time.Duration // when the last turn began
	turnEnded     time.Duration // when it ended

	starved atomic.Bool  // node.IsStarved
	offset  atomic.Int64 // the cluster's time minus boottime.Now
	lapseAt atomic.Int64 // node.LeasesLapseAt
	quit    chan struct{}
	stopped chan struct{} // closed when the goroutine has ended
	wake    chan struct{} // buffered; signals new inputs

	mu     sync.Mutex
	inputs []func()
	shared state
}

// state is the part of the agent that other goroutines read. Who is in the cluster, and whether
// this node may start, also depends on coordinator.peer:
//
//	flag                  set when                            cleared when          without it
//	peer.presence         the peer is named, heard or listed  it ends or is silent  the coordinator would wait for the dead
//	peer.claimsKnown      it says Hello                       its stream ends, or   an id that it has would be given away
//	                                                          it is asked again
//	peer.requests         it is to say Hello again            it has done so        an older Hello would count as the answer
//	peer.group            a coordinator has all claims        it is frozen or gone  the smaller side of a netsplit could win
//	state.running         Join returns                        never                 Join would take 4 s in a running cluster, too
//	state.runningPeers    memberlist reports such a node      never                 the same
type state struct {
	self, coordinator coordinator.Peer
	members           []coordinator.Peer // this node too
	slow              []string           // names of the members that are slow, or were a moment ago
	seen              int                // how many hosts there were at most at the same time
	running           bool               // Join has returned, or is about to
	sideWaits         bool               // this node lacks its quorum, or is on the smaller side
	runningPeers      []string           // on which Join had returned; some may have ended since
}

// clock returns the time of the cluster.
func (a *agent) clock() int64 { return a.offset.Load() + int64(boottime.Now()) }

func newAgent(c *Cluster, self coordinator.Peer) *agent {
	now := boottime.Now()
	a := &agent{
		c: c, node: coordinator.New(self, now, c.cfg.peerTimeout), turnBegan: now, turnEnded: now,
		leases: map[uint64]*clusterLease{}, links: map[coordinator.Stream]*link{}, checks: map[string]*check{},
		results:    map[uint64]chan<- coordinator.Result{},
		stalls:     newStalls(c.cfg.peerTimeout/4, now),
		starvation: &starvation{log: c.log, patience: c.cfg.Patience, running: &c.running}, slowReminders: map[string]*reminder{},
		quit: make(chan struct{}), stopped: make(chan struct{}), wake: make(chan struct{}, 1),
	}
	c.folder.restore(a.node)
	a.shared = state{self: self, coordinator: self, members: []coordinator.Peer{self}, seen: 1}
	a.offset.Store(a.node.Clock() - int64(now))
	return a
}

func (a *agent) run() {
	defer close(a.stopped)
	tick := time.NewTicker(coordinator.TickEvery)
	defer tick.Stop()
	lapse := time.NewTimer(coordinator.TickEvery) // waiting for the next tick would shorten a child's time to stop
	defer lapse.Stop()
	for {
		select {
		case <-a.wake:
		case <-tick.C:
		case <-lapse.C:
		case <-a.quit:
			a.finish()
			return
		}
		a.turn()
		if left := a.node.LeasesLapseAt() - a.turnBegan; left > 0 && left < coordinator.TickEvery {
			lapse.Reset(left)
		}
	}
}

// turn runs all inputs. A long pause since the last turn is a stall: the process was frozen or starved. A
// long turn is normally reported to the protocol only as starvation, because recovering from a stall takes
// work, and could make the next turn long, too. But a turn does count as a stall if it and the following
// pause outlast the patience: the other nodes may then have timed this node out.
func (a *agent) turn() {
	// Take the inputs before reading the time. A message that is dated before its arrival would push the cluster's
	// clock ahead, and a ping would seem to be answered earlier than it was (rule Last contact).
	a.mu.Lock()
	inputs := a.inputs
	a.inputs = nil
	a.mu.Unlock()

	now := boottime.Now()
	lastTurn, pause := a.turnEnded-a.turnBegan, now-a.turnEnded
	a.turnBegan = now
	a.stalls.noteTurn(now)
	if lastTurn+pause >= max(a.c.cfg.Patience, a.c.cfg.peerTimeout/2) {
		pause += lastTurn
	}

	a.node.Advance(now)
	a.node.Idled(pause)
	if a.starvation.check(now, lastTurn, pause) {
		a.node.Starved()
	}
	a.starved.Store(a.node.IsStarved())
	for name, ck := range a.checks {
		if ck.isAccepted(now) {
			a.node.Accepted(name)
		}
	}

	for _, input := range inputs {
		input()
	}
	a.carryOut(a.node.Ready())
	a.share()
	a.sideLog.update(a)
	a.update(func(s *state) { s.sideWaits = a.node.SideWait().Cause != coordinator.NoWait })
	a.offset.Store(a.node.Clock() - int64(now))
	a.turnEnded = boottime.Now()
}

// post makes the agent's goroutine call input soon. It does not block.
func (a *agent) post(input func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.inputs = append(a.inputs, input)
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

// do makes the agent's goroutine call input, and waits for that. If it returns false, the
// agent has stopped, and input may or may not have run.
func (a *agent) do(input func()) bool {
	taken := make(chan struct{})
	a.post(func() {
		input()
		close(taken)
	})
	select {
	case <-taken:
		return true
	case <-a.stopped:
		return false
	}
}

// leave ends all leases, stops the goroutine, and tells the other nodes. It waits until the links have
// sent that, but no longer than within.
func (a *agent) leave(within time.Duration) {
	close(a.quit)
	<-a.stopped
	defer a.sayGoodbye()
	late := time.After(within)
	for _, l := range a.links {
		select {
		case <-l.ended:
		case <-late:
			return
		}
	}
}

func (a *agent) finish() {
	for _, l := range a.leases {
		l.finish(highlander.ErrClosed)
	}
	a.send(a.node.Leave())
	a.c.folder.finish(a.node)
	for _, l := range a.links {
		l.send(packet{Left: a.c.name})
		l.close()
	}
}

func (a *agent) carryOut(r coordinator.Ready) {
	a.carryOutQuorum(r)           // first: a lease can lapse as it is granted
	for _, c := range r.Granted { // before Lost: a lease can be in both
		if l := a.leases[c.Number]; l != nil { // else it was released meanwhile
			l.grant(c)
		}
	}
	for _, c := range r.Lost {
		if l := a.leases[c.Number]; l != nil {
			delete(a.leases, c.Number)
			l.finish(highlander.ErrConflict)
		}
	}
	for _, c := range r.Moved {
		if l := a.leases[c.Number]; l != nil && l.onMove != nil {
			l.onMove()
		}
	}
	a.lifeline.follow(a.c, a.node.Coordinator())
	for _, d := range r.Dial {
		l, beside := newLink(a, d.Stream), a.lifeline
		a.links[d.Stream] = l
		a.c.running.Go(func() { l.dial(d.To, beside) })
	}
	a.send(r.Send)
	for _, result := range r.Results {
		if to := a.results[result.Seq]; to != nil {
			delete(a.results, result.Seq)
			to <- result
		}
	}
	for _, note := range r.Notes {
		if l := a.leases[note.Claim]; l != nil {
			l.deliver(note)
		}
	}
	for _, s := range r.Close {
		if l := a.links[s]; l != nil {
			l.close()
			delete(a.links, s)
		}
	}
	for _, p := range r.Check {
		a.startCheck(p)
	}
	for _, p := range r.Slow {
		a.logSlow(p)
	}
	a.carryOutFolder(r)
}

func (a *agent) send(sends []coordinator.Send) {
	for _, s := range sends {
		if l := a.links[s.Stream]; l != nil {
			l.send(packet{Message: s.Message})
		}
	}
}

// logSlow logs that a node is slow, ever more rarely if that repeats.
func (a *agent) logSlow(p coordinator.Peer) {
	if a.slowReminders[p.Name] == nil {
		a.slowReminders[p.Name] = new(reminder)
	}
	if a.slowReminders[p.Name].due(0) {
		a.c.log.Warn("node is slow or frozen; waiting for it", "peer", p.Name, "patience", a.node.PatienceWith(p))
	}
}

// share updates the state for other goroutines, logs what has changed, and makes the search look
// for lost nodes.
func (a *agent) share() {
	before, members, leader := a.state(), a.node.Members(), a.node.Coordinator()
	if slow := a.node.SlowPeers(); !slices.Equal(before.slow, slow) {
		a.update(func(s *state) { s.slow = slow })
	}
	if slices.Equal(before.members, members) && before.coordinator == leader {
		return
	}
	a.update(func(s *state) {
		s.members, s.seen, s.coordinator = members, max(s.seen, coordinator.CountHosts(members)), leader
	})
	for _, p := range members {
		if addrOf(p.Name, before.members) == "" {
			a.c.log.Info("node joined", "peer", p.Name, "addr", p.Addr)
		}
	}
	for _, p := range before.members {
		if addrOf(p.Name, members) != "" {
			continue
		}
		ended := a.node.HasEnded(p.Name)
		if ended {
			a.c.log.Info("the process of a node has ended", "peer", p.Name)
		} else {
			a.c.log.Warn("node does not answer and was given up", "peer", p.Name)
		}
		a.c.search.lookFor(p, ended)
		delete(a.checks, p.Name)
		delete(a.slowReminders, p.Name)
	}
	a.sideLog.checkQuorum(a.c, members)
	if leader.Name != before.coordinator.Name {
		a.c.log.Info("the coordinator has changed", "coordinator", leader.Name)
	}
}

// addrOf returns the address of the node of that name; empty if it is not among the peers.
func addrOf(name string, peers []coordinator.Peer) string {
	for _, p := range peers {
		if p.Name == name {
			return p.Addr
		}
	}
	return ""
}

func (a *agent) state() state {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.shared
}

func (a *agent) update(change func(s *state)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(&a.shared)
}

// heard reports a received greeting to a.node.
func (a *agent) heard(g greeting) {
	a.do(func() {
		a.node.Heard(g.From, g.Clock)
		if g.Coordinator.Name != "" {
			a.node.Referred(g.Coordinator)
		}
		if g.DeadPredecessor != "" {
			a.node.Refused(g.DeadPredecessor, true)
		}
	})
}
