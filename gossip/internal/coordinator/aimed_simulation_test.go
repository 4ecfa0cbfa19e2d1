package coordinator

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// aimedRun is a run with a quorum in which the faults follow the protocol's own steps. Just after a node has changed
// its coordinator, timed a peer out or got a lease, and just after the network has changed, another fault is likely.
// Faults at random times would need a thousand times as many runs to find the same races.
//
// Unlike in the other profiles, machines change sides without a heal, and a stream stays silent for a while after a
// heal, as when TCP has backed off.
type aimedRun struct {
	*run
	aim
	side   []int    // of each machine: 0 or 1
	broken [2]int   // the machines whose link is cut although they are on one side; equal if there are none
	budget int      // how many more faults the current burst may have
	swing  *process // see aim.swings

	// For noticing the steps of the protocol.
	follows  map[*process]string
	missing  map[*process]int
	servedBy map[*process]string // the coordinator at the last result of a load or save

	silentSince  map[*end]time.Duration
	starvedUntil map[*process]time.Duration
}

// aim is the profile of an aimedRun.
type aim struct {
	title    string
	machines int
	perHost  int           // if not zero, each machine has so many nodes with shared ports, and now and then a migration
	lasts    time.Duration // no more faults from here

	restarts bool // processes end in each of the ways of aimedRun.endProcess, and may restart on the other side
	freezes  bool
	mixed    bool // the nodes of one machine do not step back, as with another quorum
	lossy    bool // one machine loses half of its pings, so it steps back without losing its quorum
	skewed   bool // the clocks differ, so the cluster time jumps, and a new node may be the oldest
	proxied  bool // see world.proxy; single links break too, and no stream goes around them
	swings   bool // both coordinators of a split count on one node, which is the only one to change sides
	saves    bool // the holders of two ids load and save, and faults follow those calls too
	folders  bool // with saves: the hosts have state folders, and may all lose power
}

var aims = []aim{
	{title: "3 swing", machines: 3, lasts: 8 * sec, swings: true},
	{title: "5 swing", machines: 5, lasts: 8 * sec, swings: true, restarts: true},
	{title: "5 cuts", machines: 5, lasts: 20 * sec},
	{title: "3 restarts", machines: 3, lasts: 45 * sec, restarts: true},
	{title: "5 restarts", machines: 5, lasts: 35 * sec, restarts: true},
	{title: "3 proxy", machines: 3, lasts: 35 * sec, proxied: true},
	{title: "3 proxy and restarts", machines: 3, lasts: 35 * sec, proxied: true, restarts: true},
	{title: "3 freezes", machines: 3, lasts: 30 * sec, freezes: true},
	{title: "3 all", machines: 3, lasts: 45 * sec, restarts: true, freezes: true, skewed: true},
	{title: "5 all", machines: 5, lasts: 35 * sec, restarts: true, freezes: true, skewed: true},
	{title: "5 mixed", machines: 5, lasts: 35 * sec, restarts: true, freezes: true, mixed: true},
	{title: "3 lossy", machines: 3, lasts: 45 * sec, restarts: true, saves: true, lossy: true},
	{title: "3 shared ports", machines: 3, perHost: 2, lasts: 25 * sec, restarts: true},
	{title: "3 shared ports and all", machines: 3, perHost: 2, lasts: 25 * sec, restarts: true, freezes: true, skewed: true},
	{title: "3 saves", machines: 3, lasts: 25 * sec, restarts: true, freezes: true, saves: true},
	{title: "5 saves", machines: 5, lasts: 20 * sec, restarts: true, saves: true},
	{title: "3 folders", machines: 3, lasts: 25 * sec, restarts: true, saves: true, folders: true},
}

func TestSimulationWithAimedFaults(t *testing.T) {
	for _, p := range aims {
		t.Run(p.title, func(t *testing.T) {
			t.Parallel()
			var gaps []time.Duration
			var vacant time.Duration
			all, bad := seedRange(*seeds/32), 0
			for _, seed := range all {
				a := newAimedRun(p, seed)
				if a.play(t, a.playOut); len(a.violations) > 0 {
					bad++
				}
				gaps = append(gaps, a.gaps...)
			}
			for _, gap := range gaps {
				vacant += gap
			}
			slices.Sort(gaps)
			mean := vacant / time.Duration(max(len(gaps), 1))
			t.Logf("%d seeds, %d bad; gaps: median %v, mean %v", len(all), bad, at(gaps, 50), mean.Round(ms))
		})
	}
}

func newAimedRun(p aim, seed uint64) *aimedRun {
	a := newQuorumCluster(p, seed)
	a.onReady, a.onAccept = a.observe, a.observeStream
	if p.saves {
		a.ids = a.ids[:2]
		withFeatures(a.run, seed).hasFolders, a.onReady = p.folders, a.observeCalls
	}
	if p.folders {
		a.withDisks([]time.Duration{2 * ms, 30 * ms, slowestWrite}[seed%3])
	}

	odd := a.hosts[seed%uint64(len(a.hosts))]
	odd.isUnlike = p.mixed
	if p.lossy {
		a.losesPacket = func(from, to *host) bool { return (from == odd || to == odd) && !a.isOver() && a.IntN(2) == 0 }
	}

	for range 2 * p.machines { // spread the ids
		a.after(300*ms+a.draw(sec), func() { a.releaseSome(a.anyHost()) })
	}
	a.after(2*sec+a.draw(sec), a.burst)
	a.after(p.lasts, a.healAll)
	return a
}

// newQuorumCluster returns a run that starts the nodes of a profile, and has no faults yet.
func newQuorumCluster(p aim, seed uint64) *aimedRun {
	ports := 0
	if p.perHost > 0 {
		ports = p.perHost + 1 // the last is for migrations
	}
	r := &run{
		world: newWorld(seed, p.machines*max(ports, 1)), profile: profile{quorum: true}, faults: rand.New(rand.NewPCG(seed, 2)),
		whole: -1, ids: []string{"a", "b", "c", "d", "e", "f"}, top: map[string]uint64{}, witnesses: map[string][]*process{}, ended: map[string]time.Duration{},
	}
	a := &aimedRun{
		run: r, aim: p, side: make([]int, p.machines),
		follows: map[*process]string{}, missing: map[*process]int{}, servedBy: map[*process]string{},
		silentSince: map[*end]time.Duration{}, starvedUntil: map[*process]time.Duration{},
	}
	r.stopWithin = []time.Duration{2 * sec, 5 * sec}[seed%2]
	r.world.patience = []time.Duration{6 * sec, 30 * sec}[seed/2%2] // the command's, and Go's
	r.world.quorum, r.world.proxy, r.world.ports, r.hostNames = p.machines/2+1, p.proxied, ports, ports > 0
	r.onLapse = a.stopAtExpiry

	for machine := range p.machines {
		skew := time.Hour
		if p.skewed {
			skew = a.hostsOf(machine)[0].skew
		}
		for _, h := range a.hostsOf(machine) {
			if h.skew = skew; !a.isForMigrations(h) {
				r.after(time.Duration(h.number)*50*ms, func() { r.boot(h) })
			}
		}
	}
	r.after(0, r.search)
	r.after(0, a.closeSilentStreams)
	return a
}

// playOut runs until the first violation, or until each wanted id has a holder again after the last fault.
func (a *aimedRun) playOut() {
	isVacant := func(id string) bool {
		return len(a.holders(id)) == 0 && slices.ContainsFunc(a.processes(), func(p *process) bool { return p.wants[id] != nil })
	}
	for len(a.violations) == 0 && (!a.isOver() || slices.ContainsFunc(a.ids, isVacant)) {
		if !a.next(a.lasts + 90*sec) {
			a.violation(ruleProgress, "it did not come to one holder")
		}
	}
}

// checkSole checks the rule Sole coordinator itself. A second holder needs more bad luck than a second coordinator.
func (a *aimedRun) checkSole(p *process) {
	mayGrant := func(q *process) bool { return q.node.outsiders.isSole() && a.now < q.node.LeasesLapseAt() }
	for _, q := range a.processes() {
		if q != p && mayGrant(p) && mayGrant(q) {
			a.violation(ruleSole, "%s and %s may both grant ids", p.name, q.name)
		}
	}
}

func (a *aimedRun) isOver() bool { return a.now >= a.lasts }

func (a *aimedRun) draw(longest time.Duration) time.Duration {
	return time.Duration(a.faults.Int64N(int64(longest)))
}

func (a *aimedRun) oneIn(n int) bool { return a.faults.IntN(n) == 0 }

// soon draws the time from a step to the fault that follows it.
func (a *aimedRun) soon() time.Duration {
	return a.draw([]time.Duration{10 * ms, 500 * ms, 2 * sec}[a.faults.IntN(3)])
}

func (a *aimedRun) anyHost() *host { return a.hosts[a.faults.IntN(len(a.hosts))] }

func (a *aimedRun) hostsOf(machine int) []*host {
	ports := max(a.world.ports, 1)
	return a.hosts[machine*ports:][:ports]
}

func (a *aimedRun) isForMigrations(h *host) bool {
	return a.perHost > 0 && h.number%a.world.ports == a.perHost
}

// When the faults come.

// burst splits off the largest possible minority, mostly with the coordinator. If the network is split already,
// it moves a machine of the majority across, so that the other side has the quorum.
func (a *aimedRun) burst() {
	if a.isOver() {
		return
	}
	a.budget = a.faults.IntN(5)
	var bySide [2][]int
	for _, machine := range a.faults.Perm(a.machines) {
		bySide[a.side[machine]] = append(bySide[a.side[machine]], machine)
	}
	larger := slices.MaxFunc(bySide[:], func(x, y []int) int { return len(x) - len(y) })

	switch h := a.hostsOf(larger[0])[0]; {
	case len(larger) == a.machines && a.proxied && a.oneIn(2):
		a.broken = [2]int{larger[0], larger[1]}
		a.applySides()
	case len(larger) == a.machines:
		if h.process != nil && !a.oneIn(4) {
			i := slices.Index(larger, a.machineOf(a.hostOf(h.process.node.Coordinator())))
			larger[0], larger[i] = larger[i], larger[0]
		}
		for _, machine := range larger[:len(larger)/2] {
			a.side[machine] = 1 - a.side[machine]
		}
		a.applySides()
		if a.swings {
			a.chooseSwing(a.hosts[larger[len(larger)-1]].process)
		} else if a.saves && a.oneIn(2) {
			a.surprise(a.side[larger[0]])
		}
	case a.restarts && !a.oneIn(4):
		a.restartAcross(h)
	default:
		a.cross(h)
	}
	a.after(3*sec+a.draw(12*sec), a.burst)
}

// chooseSwing makes memberlist report the split early, except that it reports p late.
func (a *aimedRun) chooseSwing(p *process) {
	a.swing, a.budget = p, 1+a.faults.IntN(2)
	for _, from := range a.processes() {
		for _, to := range a.processes() {
			if from.news[to] = a.now + 200*ms + a.draw(600*ms); to == p {
				from.news[to] += 1900 * ms
			}
		}
	}
}

// surprise makes memberlist report the split late on one side, and early on the other.
func (a *aimedRun) surprise(side int) {
	for _, from := range a.processes() {
		for _, to := range a.processes() {
			if from.news[to] = a.now + 200*ms + a.draw(600*ms); a.side[a.machineOf(from.host)] == side {
				from.news[to] += 3 * sec
			}
		}
	}
}

// observe is called after each turn of a node, and lets faults follow its steps.
func (a *aimedRun) observe(p *process, r Ready) {
	a.checkSole(p)
	follows, missing := p.node.Coordinator().Name, len(p.node.absences.missing)
	hasSwitched, hasTimedOut := follows != a.follows[p], missing > a.missing[p]
	if hasTimedOut {
		a.logf("%s times out %s", p.name, p.node.absences.missing[missing-1].Name)
	}
	switch {
	case hasSwitched && a.budget > 0 && (p == a.swing || !a.swings && a.oneIn(2)):
		a.budget--
		a.bounce(p)
	case hasSwitched, hasTimedOut, len(r.Granted) > 0 && a.oneIn(8):
		a.strike(p.host)
	}
	a.follows[p], a.missing[p] = follows, missing

	if len(r.Ping) > 0 && a.now < a.starvedUntil[p] { // it reads the answers late
		a.after(0, func() { a.stall(p, a.draw(3500*ms)) })
	}
}

// observeCalls is observe for a run with saves. A fault may follow the start of a save, its confirmation, and a
// load. An upload follows each change of the coordinator, at which observe aims already.
func (a *aimedRun) observeCalls(p *process, r Ready) {
	a.features.handleReady(p, r)
	a.observe(p, r)
	isSplit := slices.Contains(a.side, 0) && slices.Contains(a.side, 1)
	isFirstResult := len(r.Results) > 0 && a.servedBy[p] != a.follows[p]
	if isFirstResult {
		a.servedBy[p] = a.follows[p]
	}
	switch {
	case isFirstResult && isSplit && !a.oneIn(4): // the previous coordinator does not have the save
		a.after(a.draw(300*ms), func() { a.changeSides(p.host) })
	case (len(r.Results) > 0 || r.Write != nil) && a.oneIn(16):
		a.strike(p.host)
	}
}

// observeStream may delay the Hello of a new stream, which its follower gives up in the meantime.
func (a *aimedRun) observeStream(accepted *end) {
	if a.swings || a.isOver() || !a.oneIn(8) {
		return
	}
	a.holdBack(accepted)
	e, p := accepted.other, accepted.other.owner
	a.after(a.soon(), func() {
		p.run(func() {
			if !e.closed {
				e.close()
				p.input(func() { p.node.Closed(e.stream) })
				a.releaseSome(accepted.owner.host)
			}
		})
	})
}

// changeSides has the process on h give up its ids in some way, and takes its machine to the other side.
func (a *aimedRun) changeSides(h *host) {
	switch {
	case a.isOver():
	case a.oneIn(2):
		a.restartAcross(h)
	default:
		a.releaseSome(h)
		a.cross(h)
	}
}

// bounce is called when p has changed its coordinator. p releases some ids or is restarted, perhaps before it has
// heard from that coordinator, and soon finds the other side again.
func (a *aimedRun) bounce(p *process) {
	if e := p.ends[p.node.Upstream()]; e != nil && a.oneIn(2) {
		a.holdBack(e)
	}
	a.after(a.soon(), func() {
		a.releaseSome(p.host)
		a.after(a.soon(), func() {
			switch kind := a.faults.IntN(4); {
			case a.isOver():
			case kind == 0:
				a.healAll()
			case kind == 1 && a.restarts:
				a.restartAcross(p.host)
			default:
				a.cross(p.host)
			}
		})
	})
}

// strike may cause a hand-over and a fault soon, mostly on the host h.
func (a *aimedRun) strike(h *host) {
	if a.isOver() {
		return
	}
	if a.oneIn(3) {
		a.after(a.soon(), func() { a.releaseSome(h) })
	}
	if a.perHost > 0 && a.oneIn(8) {
		a.after(a.soon(), func() { a.migrate(a.machineOf(h)) })
	}
	if a.swings || a.budget == 0 || !a.oneIn(3) {
		return
	}
	a.budget--
	a.after(a.soon(), func() {
		h := []*host{h, h, a.anyHost()}[a.faults.IntN(3)]
		switch kind := a.faults.IntN(10); {
		case a.isOver():
		case kind < 2 && a.folders && a.oneIn(2):
			a.failPower()
		case kind < 2:
			a.cross(h)
		case kind < 3:
			a.healAll()
			a.strike(h)
		case kind < 6:
			for _, e := range a.openEnds() {
				if (e.owner.host == h || e.other.owner.host == h) && a.oneIn(2) {
					a.holdBack(e)
				}
			}
		case kind == 6 && a.restarts:
			a.restart(h)
		case kind == 7 && a.restarts:
			a.restartAcross(h)
		case kind == 8 && a.freezes:
			a.freezeFor(h, a.draw(12*sec))
		case kind == 9 && a.freezes && h.process != nil:
			a.starvedUntil[h.process] = min(a.now+a.draw(12*sec), a.lasts)
		}
	})
}

// The faults.

func (a *aimedRun) releaseSome(h *host) {
	for _, id := range a.ids {
		if p := h.process; p != nil && !p.frozen && p.wants[id] != nil && p.wants[id].has && a.oneIn(2) {
			a.release(p, id)
		}
	}
}

// stall freezes a starved process, which may be cut off meanwhile.
func (a *aimedRun) stall(p *process, long time.Duration) {
	if !p.alive || p.frozen {
		return
	}
	a.logf("FAULT %s stalls for %v", p.name, long.Round(ms))
	p.frozen = true
	a.after(long, p.wake)
	a.after(a.soon(), func() {
		if a.oneIn(4) {
			a.cross(p.host)
		}
	})
}

// cross moves the machine of h to the other side.
func (a *aimedRun) cross(h *host) {
	if a.isOver() {
		return
	}
	a.side[a.machineOf(h)] = 1 - a.side[a.machineOf(h)]
	a.applySides()
	a.strike(h)
}

func (a *aimedRun) healAll() {
	clear(a.side)
	a.broken = [2]int{}
	a.applySides()
}

func (a *aimedRun) applySides() {
	a.logf("FAULT sides %v, broken link %v", a.side, a.broken)
	isCut := func(from, to *host) bool {
		i, j := a.machineOf(from), a.machineOf(to)
		return a.side[i] != a.side[j] || i != j && (a.broken == [2]int{i, j} || a.broken == [2]int{j, i})
	}
	for _, e := range a.openEnds() {
		if from, to := e.other.owner.host, e.owner.host; a.cut[from.number][to.number] && !isCut(from, to) {
			a.holdBack(e)
		}
	}
	for i, from := range a.hosts {
		for j, to := range a.hosts {
			a.cut[i][j] = isCut(from, to)
		}
	}
}

// openEnds returns the receiving ends of all streams.
func (a *aimedRun) openEnds() (all []*end) {
	for _, p := range a.processes() {
		for _, s := range slices.Sorted(maps.Keys(p.ends)) {
			if e := p.ends[s]; e.other.owner != nil {
				all = append(all, e)
			}
		}
	}
	return all
}

// holdBack delays all that is on its way to e, as TCP does after it has lost segments.
func (a *aimedRun) holdBack(e *end) {
	if e.accepted {
		long := a.draw(3 * sec)
		a.logf("FAULT stream %d to %s is held back for %v", e.stream, e.owner.name, long.Round(ms))
		e.accepted = false
		a.after(long, func() { e.accepted = true })
	}
}

// closeSilentStreams does what the read time-out of a link does in package gossip.
func (a *aimedRun) closeSilentStreams() {
	const every = 200 * ms
	for _, e := range a.openEnds() {
		p, q := e.owner, e.other.owner
		since, wasSilent := a.silentSince[e]
		switch {
		case p.frozen, e.accepted && q.alive && !q.frozen && a.connects(p.host, q.host):
			delete(a.silentSince, e)
		case !wasSilent:
			a.silentSince[e] = a.now
		case !e.closed && a.now-since > PeerTimeout-2*every+p.node.StreamGrace(e.stream):
			e.close()
			p.input(func() { p.node.Closed(e.stream) })
		}
	}
	a.after(every, a.closeSilentStreams)
}

// restart restarts the process on h or, more often, all processes of its machine.
func (a *aimedRun) restart(h *host) {
	hosts := []*host{h}
	if a.perHost > 0 && !a.oneIn(3) {
		hosts = a.hostsOf(a.machineOf(h))
	}
	for _, h := range hosts {
		if h.process == nil {
			continue
		}
		if a.endProcess(h.process); !a.isForMigrations(h) {
			a.after(30*ms+a.draw(sec), func() { a.boot(h) })
		}
	}
}

// failPower restarts all machines from their folders, in any order.
func (a *aimedRun) failPower() {
	a.logf("FAULT the power fails")
	for _, p := range slices.Clone(a.processes()) {
		p.host.on = false
		a.remove(p)
		a.after(30*ms+a.draw(5*sec), func() { a.boot(p.host) })
	}
}

func (a *aimedRun) restartAcross(h *host) {
	a.restart(h)
	a.after(20*ms, func() { a.cross(h) })
}

// endProcess stops a process, or kills it. The kernel resets the streams of a process that dies with unread data.
func (a *aimedRun) endProcess(p *process) {
	switch kind := a.faults.IntN(5); {
	case kind == 0 && !p.frozen:
		a.stopCleanly(p)
		return
	case kind == 1:
		a.logf("FAULT %s is killed, and its streams are reset", p.name)
		p.hasUnreadData = true
	case kind == 2:
		a.logf("FAULT %s is killed, and no node gets a proof", p.name)
		p.hasUnreadData, p.lacksLifelines = true, true
	default:
		a.logf("FAULT %s is killed", p.name)
	}
	a.remove(p)
}

// stopCleanly does what Cluster.Close does after the children have stopped.
func (a *aimedRun) stopCleanly(p *process) {
	a.logf("FAULT %s stops", p.name)
	for _, id := range a.ids {
		a.release(p, id)
	}
	if !p.alive {
		return
	}
	p.sayGoodbye()
	a.remove(p)
}

// migrate runs a short-lived process beside the lasting ones of a machine.
func (a *aimedRun) migrate(machine int) {
	h := a.hostsOf(machine)[a.perHost]
	if h.process != nil || a.isOver() {
		return
	}
	a.boot(h)
	p := h.process
	a.after(a.draw(3*sec), func() { p.run(func() { a.stopCleanly(p) }) })
}

// stopAtExpiry lets a child use all of its time to stop.
func (a *aimedRun) stopAtExpiry(p *process, c Claim) { a.stopChildAfter(p, c, never) }
