package leasing

import (
	"maps"
	"testing"
	"time"

	"highlander/internal/hooks"
)

// This file plays a site whose primary is replaced by monitors, as under Redis Sentinel (rule Fence).

// split is a netsplit that separates the old server and some nodes from the replica and most monitors.
type split struct {
	from, to      time.Duration
	failOverAfter time.Duration
	keepsReplica  bool // only the monitors are away
	isFenced      bool // there are no monitors to ask, but the old server commits nothing from just before the fail-over
}

// isolationOf returns what a write of p on the old server finds.
func (w *world) isolationOf(p *process) hooks.Isolation {
	s, l := w.site.split, p.link
	const maxReplicaLag = 4 * time.Second
	areMonitorsSilent := !s.isFenced && w.now >= l.monitorsSilentFrom && w.now < l.monitorsSilentTo
	isReplicaBack := w.now >= s.to && w.site.moveAt == forEver
	lacksReplica := !s.keepsReplica && w.now >= s.from+maxReplicaLag && !isReplicaBack
	if l.on != w.site.old || !areMonitorsSilent || !lacksReplica {
		return hooks.Isolation{}
	}
	return hooks.Isolation{FailOverAfter: s.failOverAfter, WithoutMonitors: w.now - s.from, WithoutReplica: w.now - s.from}
}

// beginSplit starts a netsplit, and plans the fail-over if the split lasts long enough.
func (w *world) beginSplit(s split, isWithPrimary func(*process) bool) {
	site := w.site
	w.say(nil, "IS CUT OFF until", s.to, "and replaced after", s.failOverAfter)
	site.split, site.next.records = &s, maps.Clone(site.old.records)
	if moveAt := s.from + s.failOverAfter; moveAt < s.to && !s.keepsReplica {
		site.moveAt = moveAt
		if s.isFenced {
			w.after(s.failOverAfter*98/100, func() { site.old.commitsAt = forEver })
		}
	}
	for _, p := range w.nodes {
		p.HandleChanges(Changes{All: true, Records: site.old.snapshot()}) // the store of such a site makes no probes
		w.joinSide(p, isWithPrimary(p), w.upTo(5*time.Second))
	}
}

// joinSide puts p on one side of the split. On the side of the primary, it misses the monitors after a while.
func (w *world) joinSide(p *process, isWithPrimary bool, detection time.Duration) {
	site, l := w.site, p.link
	if l.name = ""; isWithPrimary {
		l.monitorsSilentFrom, l.monitorsSilentTo = w.now+detection, site.split.to+w.upTo(10*time.Second)
		l.lag = max(0, l.monitorsSilentTo-site.moveAt)
	} else {
		l.reachesOldAt = site.split.to
	}
	w.input(p, max(0, site.moveAt+l.lag-w.now), func() {
		l.on = nil
		p.HandleWatchError()
		w.reconnect(p)
	})
}

// playSplit cuts off the primary with some of the nodes, or only makes the monitors silent.
func (w *world) playSplit() {
	s := split{from: w.now, to: w.now + w.upTo(2*time.Minute), keepsReplica: w.IntN(4) == 0}
	s.failOverAfter = []time.Duration{time.Second + w.upTo(2*worldTTL), 30 * time.Second}[w.IntN(2)]
	areAllWithPrimary := s.keepsReplica || w.IntN(4) == 0
	isWithPrimary := func(*process) bool { return areAllWithPrimary || w.IntN(2) == 0 }
	w.beginSplit(s, isWithPrimary)
	if !areAllWithPrimary {
		w.after(w.upTo(s.to-s.from), func() { w.joinSide(w.boot(lateHost, 1), isWithPrimary(nil), 0) })
	}

	w.run(s.to + time.Minute)
	endsEarly := s.to < s.from+s.failOverAfter
	if areAllWithPrimary && (s.keepsReplica || endsEarly) && w.site.stops > 0 {
		w.breaks(ruleNoStop, w.site.stops, " children were stopped")
	}
	w.checkSettled(w.resolve(w.nodes[0]))
}

func TestHolderThatIsCutOffWithThePrimaryStopsBeforeItsSuccessorStarts(t *testing.T) {
	for _, failOverAfter := range []time.Duration{time.Second, worldTTL, 30 * time.Second} {
		onSite(t, 3, func(t *testing.T, w *world, holder *process) {
			w.beginSplit(split{from: w.now, to: forEver, failOverAfter: failOverAfter}, func(p *process) bool { return p == holder })
			w.wantOneChild(2 * time.Minute)
			if children := w.children(); len(children) != 1 || children[0] == holder {
				t.Errorf("%d children run, want one on the new primary", len(children))
			}
		})
	}
}

// The holder's last renewal on the old primary is much newer than the last renewal that the standbys have seen.
func TestSuccessorWaitsForAHolderWhosePrimaryWasFencedLate(t *testing.T) {
	onSite(t, 3, func(t *testing.T, w *world, holder *process) {
		w.beginSplit(split{from: w.now, to: forEver, failOverAfter: 15 * time.Second, isFenced: true}, func(p *process) bool { return p == holder })
		w.wantOneChild(time.Minute)
		if children := w.children(); len(children) != 1 || children[0] == holder {
			t.Errorf("%d children run, want one on the new primary", len(children))
		}
	})
}

func TestStandbyThatIsCutOffWithThePrimaryBeginsNoLease(t *testing.T) {
	onSite(t, 2, func(t *testing.T, w *world, holder *process) {
		w.beginSplit(split{from: w.now, to: forEver, failOverAfter: 30 * time.Second}, func(p *process) bool { return p != holder })
		w.run(w.now + 2*time.Minute)
		if len(w.standbyOf(holder).leases) > 0 {
			t.Error("the standby has begun a lease on the former primary")
		}
	})
}

func TestSplitThatEndsBeforeAFailOverStopsNoChild(t *testing.T) {
	onSite(t, 3, func(t *testing.T, w *world, _ *process) {
		w.beginSplit(split{from: w.now, to: w.now + 29*time.Second, failOverAfter: 30 * time.Second}, func(*process) bool { return true })
		if w.run(w.now + time.Minute); w.site.stops > 0 {
			t.Error("the child was stopped before the monitors could have replaced the primary")
		}
	})
}
