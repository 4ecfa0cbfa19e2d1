//go:build linux

package lab

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Record is what happened in a lab: all that Check looks at. Times are those
// of the ledger.
type Record struct {
	TTL      time.Duration // of the leases; zero: they do not run out, as in the embedded cluster
	Shutdown time.Duration // what a child has from SIGTERM to SIGKILL
	Begin    time.Duration
	End      time.Duration

	RidesOut  bool // the nodes ride out outages of the server
	HasQuorum bool // the nodes of the embedded cluster have a quorum above half
	IsBusy    bool // any one process may have stalled for half a second, which Stalls does not show

	HolderRedials bool // see ServerConfig.HolderRedials
	AllRedial     bool // see ServerConfig.AllRedial

	Ledger    []Line
	Faults    []Fault
	Logins    []Login
	Processes []Process // highlander's
	Calms     []Span    // from the end of a fault, and the recovery of what it broke, to the next one
	Stalls    []Span    // when this machine was too busy for its times to count
	Left      []string  // processes that were there after the last highlander had ended
}

// Login is a connection that a host of the server has accepted, even if the server then refused it.
type Login struct {
	At           time.Duration
	Node, Server string
}

// Span is a time.
type Span struct{ From, Until time.Duration }

func (s Span) overlaps(o Span) bool      { return s.From <= o.Until && o.From <= s.Until }
func (s Span) has(at time.Duration) bool { return s.From <= at && at <= s.Until }
func (s Span) length() time.Duration     { return s.Until - s.From }
func (s Span) grow(d time.Duration) Span { return Span{s.From, s.Until + d} }
func (s Span) meets(spans []Span) bool   { return slices.ContainsFunc(spans, s.overlaps) }

// Fault is one entry of the log of faults.
type Fault struct {
	Span
	Number int
	Kind   Kind
	What   string     // for people
	Nodes  []string   // whom it hits
	Sides  [][]string // of a full split
	CutOff []string   // the nodes whose link to the server it disturbs

	Latency time.Duration // of an overload: how long it may delay a renewal
}

// Kind is a kind of fault.
type Kind string

const (
	KillHighlander Kind = "kill -9 highlander"
	KillGuard      Kind = "kill -9 guard"
	Restart        Kind = "kill -9 highlander, and start it at once"
	Terminate      Kind = "SIGTERM"
	FreezeOne      Kind = "freeze highlander"
	FreezeBoth     Kind = "freeze highlander+guard" // not at random: nobody is left to stop the child
	Throttle       Kind = "throttle the CPU"
	Exhaust        Kind = "exhaust descriptors"
	Split          Kind = "split"
	SplitUntilWon  Kind = "split healed at the win"
	Partial        Kind = "partial partition"
	OneWay         Kind = "one-way loss"
	Loss           Kind = "packet loss"
	Delay          Kind = "delay and jitter"
	Flap           Kind = "flapping links"        // only drawn with a quorum
	Reject         Kind = "firewall that rejects" // likewise
	Rolling        Kind = "rolling restart"
	KillAll        Kind = "kill -9 all highlanders"
	TerminateAll   Kind = "SIGTERM to all"
	FreezeAll      Kind = "freeze all highlanders"
	PowerOff       Kind = "power failure of a host" // only drawn where nodes share hosts
	KillServer     Kind = "kill -9 server"
	RestartServer  Kind = "restart server"
	FreezeServer   Kind = "freeze server"
	SwitchOver     Kind = "switch-over of the server"
	SlowServer     Kind = "slow server"
	FullServer     Kind = "full server"
)

// Starvations are the faults that take a resource from highlander. Throttle needs the right to
// create cgroups.
var Starvations = []Kind{Throttle, Exhaust}

// Kinds are the other kinds of faults that are drawn at random.
var Kinds = []Kind{
	KillHighlander, KillGuard, Restart, Terminate, FreezeOne, Split, SplitUntilWon,
	Partial, OneWay, Loss, Delay, Rolling, KillAll, TerminateAll, FreezeAll, KillServer, RestartServer, FreezeServer,
	SwitchOver, SlowServer, FullServer,
}

// Outages are the faults of the server's processes, on one or more of its nodes.
var Outages = []Kind{KillServer, RestartServer, FreezeServer, SwitchOver}

// Deploys are the faults in which nodes stop in good order, and start again.
var Deploys = []Kind{Terminate, Rolling, TerminateAll}

func (k Kind) isOutage() bool   { return slices.Contains(Outages, k) }
func (k Kind) isOverload() bool { return k == SlowServer || k == FullServer }
func (k Kind) hitsServer() bool { return k.isOutage() || k.isOverload() }

// delaysServer says whether the server answers late, but keeps its connections.
func (k Kind) delaysServer() bool { return k.isOverload() || k == FreezeServer }

// isRoutine says whether all nodes stay alive and connected, or are replaced in good order.
func (k Kind) isRoutine() bool { return k.isOutage() || slices.Contains(Deploys, k) }

// mayOverlap says whether the embedded cluster may have two holders during the fault, as
// it splits the network or makes a node miss messages.
func (k Kind) mayOverlap() bool {
	switch k {
	case Split, SplitUntilWon, Partial, OneWay, Loss, Delay, Flap, Reject, FreezeOne, FreezeBoth, FreezeAll, Throttle, Exhaust, PowerOff:
		return true
	}
	return false
}

// freezes says whether highlander is stopped, for all of the time or for parts of it.
func (k Kind) freezes() bool {
	return k == FreezeOne || k == FreezeBoth || k == FreezeAll || k == Throttle
}

// Process is the life of one highlander process. What did not happen is zero.
type Process struct {
	Node    string // without incarnation
	PID     int
	Started time.Duration
	Termed  time.Duration // when the lab sent SIGTERM ...
	Killed  time.Duration // ... or SIGKILL
	Exited  time.Duration
	How     string // it ended
}

// life is a child, from its first to its last sign.
type life struct {
	start   Line
	last    time.Duration // of its own lines
	term    time.Duration // its first SIGTERM, or since when that may have been there; zero: none
	pause   Span          // the last one in which it did not get to run
	stop    time.Duration // it ended by itself
	overlap time.Duration // it found the lock taken ...
	other   string        // ... by this one
	alone   time.Duration // ... and got it later
	dead    time.Duration // seen to be gone; zero: never
}

// pausedAfter is the time without a tick, of which there are a hundred a second,
// from which on a child did not get to run.
const pausedAfter = 50 * time.Millisecond

// lives reads the children and grandchildren out of a ledger.
func lives(ledger []Line) (children, grandchildren []*life) {
	latest := map[int]*life{}
	for _, line := range ledger {
		if line.Entry == Start || line.Entry == Fork {
			l := &life{start: line}
			latest[line.PID] = l
			if line.Entry == Start {
				children = append(children, l)
			} else {
				grandchildren = append(grandchildren, l)
			}
		}
		l := latest[line.PID]
		if l == nil {
			continue // Check complains
		}
		l.note(line)
	}
	return children, grandchildren
}

func (l *life) note(line Line) {
	if line.Entry != Dead {
		if l.last != 0 && line.At-l.last > pausedAfter {
			l.pause = Span{l.last, line.At}
		}
		l.last = max(l.last, line.At)
	}
	switch line.Entry {
	case Term:
		if l.term == 0 {
			l.term = line.At
			if line.At-l.pause.Until < pausedAfter { // it has only now come to say so
				l.term = l.pause.From
			}
		}
	case Stop:
		l.stop = line.At
	case Overlap:
		l.overlap, l.other = line.At, line.Note
	case Alone:
		l.alone = line.At
	case Dead:
		l.dead = line.At
	}
}

// lived is the time in which l ran, as seen from outside.
func (l *life) lived(end time.Duration) Span {
	if l.dead != 0 {
		end = l.dead
	}
	return Span{l.start.At, end}
}

// overlapped is the time in which l ran beside another child, exact to what the
// lock says.
func (l *life) overlapped(end time.Duration) (Span, bool) {
	if l.overlap == 0 {
		return Span{}, false
	}
	s := l.lived(end)
	if l.alone != 0 {
		s.Until = min(s.Until, l.alone)
	}
	return s, true
}

// Entry is what a line of the ledger says happened.
type Entry string

// What children write. All but Fork are about the child itself.
const (
	Start   Entry = "start"   // it begins; written before it looks for others. Note is the tick of a job
	Overlap Entry = "overlap" // another one has the lock of the id: Note says who
	Alone   Entry = "alone"   // the lock is its own now, after an Overlap
	Tick    Entry = "tick"    // it runs
	Term    Entry = "term"    // it got a SIGTERM
	Stop    Entry = "stop"    // it ends by itself, as its last act
	Fork    Entry = "fork"    // a grandchild begins: Note is the child's process id
)

// Dead is what the lab writes when the process of a child or grandchild has
// ended. That is noticed late, by as much as the machine is busy.
const Dead Entry = "dead"

// Line is a line of the ledger.
type Line struct {
	At    time.Duration // by the monotonic clock of the machine
	Entry Entry
	Node  string // name#incarnation
	PID   int
	Token uint64
	Note  string
}

// String returns the line as it stands in the ledger, without its end.
func (l Line) String() string {
	return strings.TrimRight(fmt.Sprintf("%d %s %s %d %d %s", l.At.Nanoseconds(), l.Entry, l.Node, l.PID, l.Token, l.Note), " ")
}

// Name is the name of the node without its incarnation.
func (l Line) Name() string { return nameOf(l.Node) }

func nameOf(node string) string {
	name, _, _ := strings.Cut(node, "#")
	return name
}

// parseLine parses what String returns.
func parseLine(text string) (l Line, err error) {
	if _, err = fmt.Sscan(text, &l.At, &l.Entry, &l.Node, &l.PID, &l.Token); err != nil {
		return l, fmt.Errorf("ledger line %q: %w", text, err)
	}
	if fields := strings.Fields(text); len(fields) > 5 {
		l.Note = fields[5]
	}
	return l, nil
}

// parseLines parses the whole lines in data and returns what is left.
func parseLines(data []byte) (lines []Line, rest []byte, err error) {
	for {
		text, after, whole := bytes.Cut(data, []byte("\n"))
		if !whole {
			return lines, data, nil
		}
		l, err := parseLine(string(text))
		if err != nil {
			return lines, data, err
		}
		lines, data = append(lines, l), after
	}
}
