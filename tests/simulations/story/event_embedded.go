package story

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"testing/synctest"
	"time"
)

// Netsplit separates one machine of an embedded cluster from the others. It is over when the sides
// have had the time to merge.
type Netsplit struct {
	Host Host
	For  time.Duration
}

func (a Netsplit) do(w *world) {
	e, machine := w.backend.(*embedded), a.Host.machine()
	split := Span{now(), now() + a.For}
	w.recordSilence(a.Host, split)
	e.setIsolated(machine, true)
	for _, i := range w.replicasOn(a.Host) {
		if p := w.replicas[i].current.Load(); p != nil {
			p.goOffline(a.For)
		}
	}
	time.Sleep(a.For)
	if a.For >= 2*silenceTime {
		w.inspectSides(e, machine)
		split.To = now()
	}
	e.setIsolated(machine, false)
	time.Sleep(mergeTime)

	w.record(func(j *Journal) {
		for _, p := range j.Processes {
			if p.Host.machine() == machine && p.To >= split.From {
				j.Outages = append(j.Outages, &Outage{Span: split, Only: p})
			}
		}
	})
}

// inspectSides records the report of each machine during a netsplit.
func (w *world) inspectSides(e *embedded, cutOff int) {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	for _, n := range e.steadyNodes() {
		report, err := n.Inspect(ctx)
		side := Side{Snapshot{now(), report, err}, n.machine == cutOff}
		w.record(func(j *Journal) { j.Sides = append(j.Sides, side) })
	}
}

// PowerFailure switches machines of an embedded cluster off at the same instant, each for its own
// time. It is over when the last one has had the time to find the others.
type PowerFailure struct{ For map[Host]time.Duration }

func (a PowerFailure) do(w *world) {
	e, from := w.backend.(*embedded), now()
	byReturn := slices.SortedFunc(maps.Keys(a.For), func(x, y Host) int { return cmp.Compare(a.For[x], a.For[y]) })
	upAt := func(host Host) time.Duration { return from + a.For[host] + w.untilFirstProcess(host) }
	silence := Span{from, upAt(last(byReturn))}
	switch len(byReturn) { // the wait for the last machine begins when the others have their quorum
	case 2: // and when the survivor has found the old nodes of the first machine lost
		w.recordLackOfQuorum(Span{from, upAt(byReturn[0])})
		silence.From = max(upAt(byReturn[0]), from+lapseTime)
		if first := byReturn[0]; a.For[first] < w.listingTime(byReturn) {
			w.recordLateEnds(first, from+a.For[first])
		}
	case 3:
		w.recordLackOfQuorum(Span{from, upAt(byReturn[1]) + w.waitForLostFolder()})
		silence.From = upAt(byReturn[1])
	}
	w.recordSilence(last(byReturn), silence)

	for _, host := range byReturn {
		e.setIsolated(host.machine(), true)
		e.stopIdle[host.machine()]()
		for _, i := range w.replicasOn(host) {
			synctest.Wait()
			w.replicas[i].kill()
		}
	}
	for _, host := range byReturn {
		time.Sleep(from + a.For[host] - now())
		e.boot(host.machine())
		for _, i := range w.replicasOn(host) {
			time.Sleep(startInterval)
			w.replicas[i] = w.startReplica(w.replicas[i].Replica)
		}
	}
	time.Sleep(mergeTime)
}

// untilFirstProcess returns how long after its boot the machine of a host starts its first node.
func (w *world) untilFirstProcess(host Host) time.Duration {
	if len(w.replicasOn(host)) > 0 {
		return startInterval
	}
	return idleStart(host.machine())
}

// listingTime returns how long the last machine may still list some nodes as alive after the machines of the
// given hosts have lost power. Its memberlist probes them one by one, and slows down because none answers.
// Without shared ports the result is zero, because a new node then replaces its predecessor by its address.
func (w *world) listingTime(hosts []Host) (d time.Duration) {
	if w.backend.(*embedded).config.NoPorts {
		return 0
	}
	for _, host := range hosts {
		nodes := len(w.replicasOn(host)) + 1 // with the idle process
		d += time.Duration(nodes) * maxProbeInterval
	}
	return d
}

// waitForLostFolder returns how long the cluster may wait for a missing state folder if it stops now and
// restarts. A folder is missing if no process takes it again, for example because its replica was killed for
// good.
func (w *world) waitForLostFolder() (wait time.Duration) {
	if e := w.backend.(*embedded); e.folders.losesOneInRestart(e.usersPerFolder()) {
		return folderWait
	}
	w.record(func(j *Journal) {
		for i, span := range j.Events {
			if kill, ok := j.Story.Events[i].Action.(Kill); ok && kill.RestartAfter == 0 && span.extended(deadFolderTime+handOverTime).contains(now()) {
				wait = folderWait
			}
		}
	})
	return wait
}

// replicasOn returns the positions of the replicas on the machine of a host.
func (w *world) replicasOn(host Host) (positions []int) {
	for i, r := range w.replicas {
		if r.Host.machine() == host.machine() {
			positions = append(positions, i)
		}
	}
	return positions
}

// recordSilence records that one machine does not answer. It may have the coordinator, so all
// requests may wait as after an outage, but no other machine may lose a lease.
func (w *world) recordSilence(host Host, during Span) {
	w.record(func(j *Journal) {
		j.Silences = append(j.Silences, Silence{during.extended(mergeTime), host.machine()})
		j.Outages = append(j.Outages, &Outage{Span: Span{during.From, during.From}})
	})
}

// recordLateEnds records that the new nodes of a machine hear of their dead predecessors as if those were alive.
// For the rule Witnesses, a predecessor ends only when the last new node has found it ended.
func (w *world) recordLateEnds(host Host, boot time.Duration) {
	ends := NodeChange{Span{boot, boot + idleStart(host.machine()) + giveUpTime}, host.machine()}
	w.record(func(j *Journal) { j.NodeChanges = append(j.NodeChanges, ends) })
}

func (w *world) recordLackOfQuorum(s Span) {
	w.record(func(j *Journal) { j.Outages = append(j.Outages, &Outage{Span: s}) })
}
