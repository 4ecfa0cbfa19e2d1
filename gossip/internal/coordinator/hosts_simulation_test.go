package coordinator

import (
	"slices"
	"testing"
	"time"
)

// sharedPorts is a run with a quorum, in which each machine has two services and an occasional
// migration. A process takes the first free port. Cuts and power failures hit whole machines.
//
// The run itself checks that no id has two holders. sharedPorts checks that no confirmed save is lost.
type sharedPorts struct {
	*features
	machines []*machine
	unitOf   map[*process]*unit

	migrates  func(*host)                  // sharedPorts.migrate, unless the run has another use for the last port
	onRestart func(*unit) (isRunning bool) // called before a unit starts; may be nil

	afterAll  int // loads of a save from before the last power failure of all machines
	shortened int // those of them for which a machine was still off
}

type machine struct {
	ports    []*host
	units    []*unit
	offUntil time.Duration
}

func (m *machine) migration() *unit { return m.units[len(m.units)-1] }

func (m *machine) freePort() *host {
	return m.ports[slices.IndexFunc(m.ports, func(h *host) bool { return h.process == nil })]
}

// unit is a program of a machine, across its restarts.
type unit struct {
	machine     *machine
	isMigration bool
	disk        *disk    // nil if it has no state folder
	process     *process // the newest process that has owned the folder, or nil
	successor   *process // a process that waits for the folder, or nil
}

func (u *unit) isRunning() bool { return u.process != nil && u.process.alive }

const unitsPerMachine = 3

func newSharedPorts(seed uint64) *sharedPorts {
	r := newRun(profile{quorum: true, ports: unitsPerMachine}, seed)
	s := &sharedPorts{features: withFeatures(r, seed), unitOf: map[*process]*unit{}}
	s.hostNames, s.hasFolders, s.keepAlive, s.onReady = true, true, 3*sec, s.handleReady
	s.migrates = s.migrate
	for ports := range slices.Chunk(s.hosts, unitsPerMachine) {
		m := &machine{ports: ports}
		s.machines = append(s.machines, m)
		for i, port := range ports {
			port.skew = ports[0].skew
			u := &unit{machine: m, isMigration: i == len(ports)-1}
			if !u.isMigration || seed%2 == 0 {
				u.disk = &disk{records: map[string]Record{}, delay: []time.Duration{2 * ms, 30 * ms, slowestWrite}[seed%3]}
			}
			m.units = append(m.units, u)
			s.restart(u, s.fault(2*sec))
		}
	}

	s.after(5*sec, func() {
		s.every(3*sec, s.restartUnit)
		s.every(4*sec, s.migrates)
		if seed%5 == 0 { // with more faults, two machines are rarely up for long enough to load without the third
			s.after(s.fault(5*sec), func() { s.powerOffAll(s.hosts[s.faults.IntN(len(s.hosts))]) })
			return
		}
		s.every(20*sec, s.freezeUnit)
		s.every(15*sec, s.cutOff)
		s.every(25*sec, func(h *host) { s.powerOff(s.machines[s.machineOf(h)], 10*sec) })
		s.every(15*sec, s.powerOffAll)
	})
	return s
}

func (s *sharedPorts) startUnit(u *unit) {
	m := u.machine
	if u.isRunning() || s.now < m.offUntil || s.onRestart != nil && s.onRestart(u) {
		return
	}
	for _, port := range m.ports {
		port.on = true
	}
	s.onStart = func(p *process) {
		u.process, s.unitOf[p] = p, u
		u.disk.open(p)
	}
	s.boot(m.freePort())
}

func (s *sharedPorts) restart(u *unit, after time.Duration) {
	if !u.isMigration {
		s.after(10*ms+after, func() { s.startUnit(u) })
	}
}

// end kills a process, or shuts it down as Cluster.Close does.
func (s *sharedPorts) end(p *process, clean bool) {
	if p == nil || !p.alive {
		return
	}
	s.logf("%s ends, cleanly: %t", p.name, clean)
	if clean && !p.frozen {
		for _, send := range p.node.Leave() {
			if e := p.ends[send.Stream]; e != nil {
				e.send(send.Message)
			}
		}
		if d := s.unitOf[p].disk; d != nil && p.node.HasFolder() {
			d.pending = nil
			d.apply(p.node.LastWrite())
		}
		for _, q := range s.processes() {
			if s.reach(p.host, q.host) {
				s.after(2*ms, func() { q.run(func() { q.input(func() { q.node.Left(p.name) }) }) })
			}
		}
	}
	s.remove(p)
}

func (s *sharedPorts) restartUnit(h *host) {
	if p := h.process; p != nil {
		s.end(p, s.faults.IntN(2) == 0)
		s.restart(s.unitOf[p], s.fault(4*sec))
	}
}

func (s *sharedPorts) migrate(h *host) {
	u := s.machines[s.machineOf(h)].migration()
	s.startUnit(u)
	s.after(s.fault(2*sec), func() { s.end(u.process, true) })
}

func (s *sharedPorts) freezeUnit(h *host) {
	if p := h.process; p != nil && !p.frozen {
		s.logf("%s freezes", p.name)
		p.frozen = true
		s.after(s.fault(8*sec), p.wake)
	}
}

func (s *sharedPorts) cutOff(h *host) {
	if s.divided {
		return
	}
	s.logf("machine %d is cut off", s.machineOf(h))
	s.divided = true
	s.isolate(s.machineOf(h))
	s.after(s.fault(20*sec), func() {
		s.logf("healed")
		s.divided, s.whole = false, -1
		s.isolate()
	})
}

func (s *sharedPorts) powerOff(m *machine, longest time.Duration) {
	s.logf("machine %d loses power", s.machineOf(m.ports[0]))
	m.offUntil = s.now + s.fault(longest)
	for _, port := range m.ports {
		port.on = false
	}
	for _, u := range m.units {
		s.end(u.process, false)
		s.end(u.successor, false)
		s.restart(u, m.offUntil-s.now+s.fault(2*sec))
	}
}

// powerOffAll keeps the machine of h off for longer than the others.
func (s *sharedPorts) powerOffAll(h *host) {
	s.allDownAt = s.now
	for _, m := range s.machines {
		if slices.Contains(m.ports, h) {
			s.powerOff(m, 2*calmAt)
		} else {
			s.powerOff(m, 2*sec)
		}
	}
}

func (s *sharedPorts) handleReady(p *process, r Ready) {
	if r.Write != nil {
		s.unitOf[p].disk.begin(p, r.Write)
	}
	for _, result := range r.Results {
		if c, ok := s.calls[callKey{p, result.Seq}]; ok && result.Err == nil && c.value == 0 {
			s.countLoad(c)
		}
	}
	s.features.handleReady(p, r)
}

func (s *sharedPorts) countLoad(c call) {
	if last := s.confirmed[c.record()]; last.value != 0 && last.at < s.allDownAt {
		s.afterAll++
		if slices.ContainsFunc(s.machines, func(m *machine) bool { return s.now < m.offUntil }) {
			s.shortened++
		}
	}
}

// outwaitFolders prolongs a run in which loads wait for the folders of migrations. That happens if a
// quorum of machines had one whose end some node has missed.
func (s *sharedPorts) outwaitFolders() {
	isWaiting := func(p *process) bool {
		names, _ := p.node.MissingFolders()
		return len(names) > 0
	}
	if s.machines[0].migration().disk != nil && slices.ContainsFunc(s.processes(), isWaiting) {
		for s.next(endAt + FolderWait) {
		}
	}
}

func TestSimulationWithSharedPorts(t *testing.T) {
	t.Parallel()
	var afterAll, shortened int
	for _, seed := range seedRange(max(*seeds/50, 10)) {
		s := newSharedPorts(seed)
		s.play(t, s.run.run, s.outwaitFolders, s.outlastForgottenIDs, s.checkEnd)
		afterAll, shortened = afterAll+s.afterAll, shortened+s.shortened
	}
	t.Logf("%d loads have followed a power failure of all machines, %d before all were back", afterAll, shortened)
	if shortened == 0 && *oneSeed == 0 {
		reportTotal(t, ruleProgress.Violationf("no quorum of folders has ended a wait"))
	}
}
