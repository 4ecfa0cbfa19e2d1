package coordinator

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"highlander/internal/hooks"
)

// sickRun is a run with a quorum in which one machine falls sick and never recovers. The other simulations heal each
// fault before they demand progress.
//
// The holder of jobID saves every 2 s, as a job does at each tick, and the holder of relayID hands its lease over
// every 5 s. A minute after the sickness began, both must work on the sound machines as if the sick one were dead.
type sickRun struct {
	*aimedRun
	sickness
	machine    int           // the sick one; -1 before sickAt
	down, up   time.Duration // how long each phase lasts, for a sickness that comes and goes
	loss       float64       // the share of its packets that a lossy machine loses, in each direction
	judgedFrom time.Duration

	checkEnds map[[2]*process]time.Duration // by checking and checked process: when the running check ends
	saves     map[callKey]int               // the index in ticks of each open save
	ticks     []attempt
	handOvers []attempt
}

// attempt is a tick or a hand-over.
type attempt struct {
	due    time.Duration
	isDone bool // it has succeeded in time, and on a sound machine
}

const (
	jobID   = "job"
	relayID = "relay"

	sickAt    = calmAt // by then, the random hand-overs of a run have ended
	tickEvery = 2 * sec
)

// sickness is the profile of a sickRun.
type sickness struct {
	kind      string
	begin     func(*sickRun)
	isSlow    bool // the machine works most of the time; its first two faults may interrupt the work
	isPartial bool // some traffic passes all the time
}

var sicknesses = []sickness{
	{kind: "flaps", begin: (*sickRun).flap},
	{kind: "flaps slowly", begin: (*sickRun).flap, isSlow: true},
	{kind: "stalls", begin: (*sickRun).keepStalling},
	{kind: "loses packets", begin: (*sickRun).losePackets, isPartial: true},
	{kind: "passes only pings", begin: (*sickRun).passOnlyPings, isPartial: true},
	{kind: "passes only small packets", begin: (*sickRun).blockStreams, isPartial: true},
}

// sickRoles choose the process whose machine falls sick.
var sickRoles = map[string]func(s *sickRun, coordinator, holder *process) *process{
	"coordinator": func(_ *sickRun, coordinator, _ *process) *process { return coordinator },
	"holder":      func(_ *sickRun, _, holder *process) *process { return holder },
	"heir": func(s *sickRun, coordinator, _ *process) *process {
		return s.hostOf(coordinator.node.list.entry(jobID).next(coordinator.node.clock).peer.Peer).process
	},
	"standby": func(s *sickRun, coordinator, holder *process) *process {
		others := slices.DeleteFunc(slices.Clone(s.processes()), func(p *process) bool { return p == coordinator || p == holder })
		return others[s.faults.IntN(len(others))]
	},
}

func TestSimulationWithASickHost(t *testing.T) {
	for _, p := range sicknesses {
		for role, choose := range sickRoles {
			t.Run(fmt.Sprintf("the %s %s", role, p.kind), func(t *testing.T) {
				t.Parallel()
				var ticks, judgedTicks, handOvers []attempt
				all, bad := seedRange(max(*seeds/400, 2)), 0
				for _, seed := range all {
					s := newSickRun(p, seed)
					s.after(sickAt, func() {
						holder := s.holders(jobID)[0]
						s.fallSick(choose(s, s.hostOf(holder.node.Coordinator()).process, holder))
					})
					if s.play(t, s.playOut); len(s.violations) > 0 {
						bad++
					}
					ticks, judgedTicks = append(ticks, s.ticks...), append(judgedTicks, s.judged(s.ticks)...)
					handOvers = append(handOvers, s.judged(s.handOvers)...)
				}
				t.Logf("%d seeds, %d bad; ticks: %.1f%%, judged %.1f%%; judged hand-overs: %.1f%%", len(all), bad,
					percentDone(ticks), percentDone(judgedTicks), percentDone(handOvers))
			})
		}
	}
}

func newSickRun(p sickness, seed uint64) *sickRun {
	shape := []aim{{machines: 3}, {machines: 3}, {machines: 5}, {machines: 3, perHost: 2}, {machines: 3, skewed: true}}[seed%5]
	s := &sickRun{
		aimedRun: newQuorumCluster(shape, seed), sickness: p, machine: -1,
		checkEnds: map[[2]*process]time.Duration{}, saves: map[callKey]int{},
	}
	s.ids, s.onReady = []string{jobID, relayID}, s.observeWork
	s.down, s.up, s.loss = 5*sec+s.draw(10*sec), 200*ms+s.draw(15*sec), 0.4+s.faults.Float64()/5
	if s.judgedFrom = sickAt + time.Minute; p.isPartial && shape.perHost > 0 {
		s.judgedFrom += time.Minute // the processes of the machine drop out one by one: see the known limits
	}
	if s.lasts = s.judgedFrom + 45*sec; p.isSlow {
		s.up, s.lasts = 30*sec+s.draw(time.Minute), sickAt+5*time.Minute
		s.judgedFrom = sickAt + 2*(s.down+s.up)
	}

	// A machine that is up so briefly may need minutes for its first return. Until then it has dropped out only once, so it
	// may get an id once more. That would weigh too much in a short run.
	if !p.isPartial && s.up < sec {
		s.lasts = sickAt + 5*time.Minute
	}

	s.after(5*sec, func() {
		for _, q := range s.processes() {
			s.want(q, jobID)
			s.want(q, relayID)
		}
	})
	s.repeat(sickAt+s.draw(tickEvery), tickEvery, s.tickJob)
	s.repeat(sickAt+s.draw(5*sec), 5*sec, s.handOver)
	return s
}

func (s *sickRun) repeat(after, every time.Duration, do func()) {
	s.after(after, func() {
		if !s.isOver() {
			do()
			s.repeat(every, every, do)
		}
	})
}

func (s *sickRun) playOut() {
	for len(s.violations) == 0 && s.next(s.lasts+tickEvery) {
	}

	if done := percentDone(s.judged(s.ticks)); done < 95 {
		s.violation(ruleSickHost, "%.0f%% of the ticks ran on a sound host", done)
	}
	if done := percentDone(s.judged(s.handOvers)); done < 85 {
		s.violation(ruleSickHost, "%.0f%% of the hand-overs reached a sound host in time", done)
	}
}

func (s *sickRun) judged(attempts []attempt) []attempt {
	return slices.DeleteFunc(slices.Clone(attempts), func(a attempt) bool { return a.due < s.judgedFrom })
}

func percentDone(attempts []attempt) float64 {
	done := 0
	for _, a := range attempts {
		if a.isDone {
			done++
		}
	}
	return 100 * float64(done) / float64(len(attempts))
}

// The work.

func (s *sickRun) isSick(h *host) bool { return s.machineOf(h) == s.machine }

func (s *sickRun) tickJob() {
	s.ticks = append(s.ticks, attempt{due: s.now})
	for _, p := range s.holders(jobID) {
		if !p.frozen && !s.isSick(p.host) {
			s.logf("%s saves a tick", p.name)
			p.input(func() {
				s.saves[callKey{p, p.node.Save(p.wants[jobID].number, hooks.JobSlot, []byte("tick"))}] = len(s.ticks) - 1
			})
		}
	}
}

func (s *sickRun) handOver() {
	s.handOvers = append(s.handOvers, attempt{due: s.now})
	for _, p := range s.holders(relayID) {
		p.run(func() { s.release(p, relayID) })
	}
}

func (s *sickRun) observeWork(p *process, r Ready) {
	s.checkSole(p)
	for _, c := range r.Moved {
		s.after(s.draw(sec), func() {
			if l := p.wants[c.ID]; l != nil && l.number == c.Number {
				p.run(func() { s.release(p, c.ID) })
			}
		})
	}
	for _, result := range r.Results {
		if tick := &s.ticks[s.saves[callKey{p, result.Seq}]]; result.Err == nil && s.now < tick.due+tickEvery {
			s.logf("%s runs the tick", p.name)
			tick.isDone = true
		}
	}
	isRelay := func(c Claim) bool { return c.ID == relayID }
	if len(s.handOvers) > 0 && slices.ContainsFunc(r.Granted, isRelay) && !s.isSick(p.host) {
		last := &s.handOvers[len(s.handOvers)-1]
		last.isDone = last.isDone || s.now < last.due+tickEvery
	}
}

// The sicknesses.

func (s *sickRun) fallSick(p *process) {
	s.machine = s.machineOf(p.host)
	s.logf("FAULT the machine of %s %s: down %v, up %v, loss %.2f", p.name, s.kind, s.down, s.up, s.loss)
	s.begin(s)
}

func (s *sickRun) flap() {
	toggle := func() {
		s.side[s.machine] = 1 - s.side[s.machine]
		s.applySides()
	}
	s.repeat(0, s.down+s.up, toggle)
	s.repeat(s.down, s.down+s.up, toggle)
}

func (s *sickRun) keepStalling() {
	s.repeat(0, s.down+s.up, func() {
		for _, h := range s.hostsOf(s.machine) {
			s.freezeFor(h, s.down)
		}
	})
}

// crossesSickLink reports whether traffic between two hosts enters or leaves the sick machine.
func (s *sickRun) crossesSickLink(a, b *host) bool { return s.isSick(a) != s.isSick(b) }

// holdSickStreams keeps holding up the stream messages that cross the sick link. delay returns the length of
// each hold.
func (s *sickRun) holdSickStreams(delay func() time.Duration) {
	hold := func(e *end) {
		if e.accepted && s.crossesSickLink(e.owner.host, e.other.owner.host) {
			if long := delay(); long > 0 {
				e.accepted = false
				s.after(long+ms, func() { e.accepted = true }) // not at the moment of the next hold
			}
		}
	}
	s.onAccept = func(e *end) {
		hold(e)
		hold(e.other)
	}
	s.repeat(0, 250*ms, func() {
		for _, e := range s.openEnds() {
			hold(e)
		}
	})
}

func (s *sickRun) blockStreams() { s.holdSickStreams(func() time.Duration { return time.Hour }) }

// delayChecks makes the greeting of a check over the sick link take as long as delay returns. As in package gossip,
// a node does not check a peer while its last check of that peer still runs.
func (s *sickRun) delayChecks(delay func() time.Duration) {
	s.greetingDelay = func(p, q *process) (long time.Duration, isSent bool) {
		if !s.crossesSickLink(p.host, q.host) {
			return 0, true
		}
		if s.now < s.checkEnds[[2]*process{p, q}] {
			return 0, false
		}
		long = delay()
		s.checkEnds[[2]*process{p, q}] = s.now + min(long, p.checkTimeout())
		return long, true
	}
}

func (s *sickRun) passOnlyPings() {
	s.blockStreams()
	s.delayChecks(func() time.Duration { return time.Hour })
}

func (s *sickRun) losePackets() {
	s.losesPacket = func(from, to *host) bool { return s.crossesSickLink(from, to) && s.Float64() < s.loss }
	s.holdSickStreams(func() time.Duration { return s.retransmissions(1) })
	s.delayChecks(func() time.Duration { return s.retransmissions(6) })

	s.repeat(0, 400*ms, func() { // memberlist's probes fail
		for _, p := range s.processes() {
			for _, q := range s.processes() {
				if s.crossesSickLink(p.host, q.host) && s.Float64() < s.loss/4 {
					p.miss(q)
				}
			}
		}
	})
}

// retransmissions returns a random time that TCP needs to deliver the given number of segments, one after the
// other.
func (s *sickRun) retransmissions(segments int) (long time.Duration) {
	for range segments {
		for backoff := 200 * ms; s.Float64() < s.loss && backoff < time.Minute; backoff *= 2 {
			long += backoff
		}
	}
	return long
}
