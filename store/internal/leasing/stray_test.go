package leasing

import (
	"maps"
	"slices"
	"testing"
	"time"
)

// These tests have a reconnect lead a node to a former primary (rule Stay together).

// moveToNext replaces the primary without a stall, and runs the world until the given nodes work on the next server.
func (w *world) moveToNext(nodes ...*process) {
	for w.failOver(0, false, 0); slices.ContainsFunc(nodes, func(p *process) bool { return p.link.on == w.site.old }); {
		w.run(w.now + 100*time.Millisecond)
	}
	w.run(w.now + 2*time.Second)
}

// stray makes the logins of p lead to the old server for a while, and reconnects it.
func (w *world) stray(p *process, d time.Duration) {
	p.link.lag = w.now + d - w.site.moveAt
	w.watchOn(p, w.site.old)
}

// switchBack makes the old server the primary again, and cuts all connections to the next.
func (w *world) switchBack() {
	w.site.backAt = w.now
	for _, p := range w.nodes {
		if !p.dead && p.link.on != w.site.old {
			w.watchOn(p, w.site.old)
		}
	}
}

func TestHolderThatIsLedBackStopsBeforeItsSessionExpires(t *testing.T) {
	for _, visits := range []int{0, 2} {
		onSite(t, 3, func(_ *testing.T, w *world, holder *process) {
			w.moveToNext(w.nodes...)
			w.stray(holder, staleTime)

			// A visit to the new primary does not restart the time, unless a renewal is stored there.
			for range visits {
				w.wantOneChild(probeInterval(worldTTL))
				w.site.next.commitsAt = w.now + time.Second
				w.watchOn(holder, w.site.next)
				w.run(w.now + 2*maxDelay)
				w.watchOn(holder, w.site.old)
			}
			w.wantOneChild(staleTime + worldTTL)
			w.checkSettled(w.site.next)
		})
	}
}

func TestHolderThatIsLedBackFollowsPeersThatHaveAnnouncedNothing(t *testing.T) {
	onSite(t, 3, func(_ *testing.T, w *world, holder *process) {
		w.failOver(0, false, 0)
		for _, p := range w.nodes {
			w.watchOn(p, w.site.next)
		}
		w.run(w.now + 2*time.Second)
		w.stray(holder, staleTime)
		w.wantOneChild(staleTime + worldTTL)
		w.checkSettled(w.site.next)
	})
}

func TestHolderThatIsLedBackKeepsItsChildIfItsNextLoginIsRight(t *testing.T) {
	onSite(t, 3, func(t *testing.T, w *world, holder *process) {
		w.moveToNext(w.nodes...)
		w.stray(holder, 0)
		w.wantOneChild(2 * worldTTL)
		if w.checkSettled(w.site.next); w.site.stops > 0 {
			t.Error("the child was stopped")
		}
	})
}

// The holder returns before the standby's first renewal on the next server is stored.
func TestNodeThatIsLedBackStillFollowsAnAnnouncement(t *testing.T) {
	onSite(t, 2, func(_ *testing.T, w *world, holder *process) {
		w.site.next.commitsAt = forEver
		w.moveToNext(w.nodes...)
		w.stray(holder, staleTime)
		w.run(w.now + time.Second)
		w.site.next.commitsAt = 0
		w.wantOneChild(staleTime + worldTTL)
		w.checkSettled(w.site.next)
	})
}

// The standby has missed the move, and the old server has a newer token than the holder's.
func TestNoLeaseBeginsBesideTheChildOfAPeerThatIsBack(t *testing.T) {
	onSite(t, 2, func(_ *testing.T, w *world, holder *process) {
		w.standbyOf(holder).link.lag = routineInterval + staleTime
		w.moveToNext(holder)
		w.run(w.now + 2*worldTTL)
		id := w.site.old.records[idKey(w.ids[0])]
		id.id.Token, id.id.Holder = uint64(holder.timeOfDay().UnixMilli()), ""
		w.storeOn(w.site.old, id)
		w.run(w.now + time.Second)
		w.stray(holder, staleTime)
		w.wantOneChild(worldTTL)
	})
}

// The holder moves again while the withdrawal of its last announcement is on its way.
func TestSecondMoveIsAnnouncedAgain(t *testing.T) {
	onSite(t, 2, func(_ *testing.T, w *world, holder *process) {
		standby := w.standbyOf(holder)
		standby.link.lag = routineInterval + staleTime
		w.moveToNext(holder)
		w.site.old.commitsAt = w.now + 100*time.Millisecond
		w.watchOn(holder, w.site.old)
		holder.link.found = w.site.next
		w.input(holder, 50*time.Millisecond, func() { holder.location.beginMove(holder.now.Add(time.Second)) })
		w.wantOneChild(staleTime)
	})
}

// The old server has expired the holder's session, so the holder begins another there.
func TestSessionThatWasReplacedEndsOnlyAfterItsChild(t *testing.T) {
	onSite(t, 3, func(t *testing.T, w *world, holder *process) {
		behind := w.standbyOf(holder)
		behind.link.lag = routineInterval + staleTime
		w.moveToNext(slices.DeleteFunc(slices.Clone(w.nodes), func(p *process) bool { return p == behind })...)
		w.run(w.now + worldTTL)
		w.stray(holder, staleTime)
		if w.run(w.now + worldTTL/2); holder.own.count == 1 {
			t.Error("the holder still has its first session")
		}
		w.watchOn(holder, w.site.next) // while its child is stopping
		w.wantOneChild(followTime)
		w.checkSettled(w.site.next)
	})
}

func TestNodeThatHasNeverSeenTheFormerPrimaryLeavesItAtOnce(t *testing.T) {
	onSite(t, 2, func(t *testing.T, w *world, _ *process) {
		w.moveToNext(w.nodes...)
		w.run(w.now + 2*maxClockOffset)
		late := w.boot(lateHost, 1)
		w.run(w.now + 2*time.Second)
		w.stray(late, 0)
		w.wantOneChild(probeInterval(worldTTL) + time.Second)
		w.checkSettled(w.site.next)
	})
}

func TestRealSwitchBackStopsNoChild(t *testing.T) {
	for name, prepare := range map[string]func(w *world, standby *process){
		"at once, without replication": func(w *world, _ *process) { w.moveToNext(w.nodes...) },
		"with replication that lags, and a death": func(w *world, standby *process) {
			w.moveToNext(w.nodes...)
			w.site.old.records = maps.Clone(w.site.next.records)
			w.run(w.now + worldTTL/3)
			w.crashes(standby)
		},
		"after a minute, with a death": func(w *world, standby *process) {
			w.moveToNext(w.nodes...)
			w.run(w.now + staleTime)
			w.crashes(standby)
		},
		"from a replica, with a death": func(w *world, standby *process) {
			w.failOver(0, false, 0)
			w.site.next.commitsAt = forEver
			for _, p := range w.nodes {
				w.watchOn(p, w.site.next)
			}
			w.run(w.now + time.Second)
			w.crashes(standby)
		},
		"from a copy that only a standby has reached": func(w *world, standby *process) {
			w.failOver(0, false, forEver)
			w.watchOn(standby, w.site.next)
			w.run(w.now + 5*time.Second)
		},
	} {
		onSite(t, 3, func(t *testing.T, w *world, holder *process) {
			prepare(w, w.standbyOf(holder))
			w.switchBack()
			w.wantOneChild(2 * worldTTL)
			if w.checkSettled(w.site.old); w.site.stops > 0 {
				t.Errorf("%s: the child was stopped", name)
			}
		})
	}
}

func TestRenewalJustBeforeAMoveIsNoSignOfReplication(t *testing.T) {
	onSite(t, 2, func(_ *testing.T, w *world, holder *process) {
		w.moveToNext(w.nodes...)
		last := w.site.old.records[holder.own.current.key]
		last.session.Beat = uint64(holder.timeOfDayAt(holder.location.arrivedAt).UnixMilli()) + 1
		w.site.old.records[last.key] = last
		w.stray(holder, staleTime)
		w.wantOneChild(2 * worldTTL)
	})
}

func TestHolderThatFollowsAPeerBackKeepsItsChild(t *testing.T) {
	onSite(t, 3, func(t *testing.T, w *world, holder *process) {
		w.moveToNext(w.nodes...)
		standby := w.standbyOf(holder)
		w.crashes(w.nodes[slices.IndexFunc(w.nodes, func(p *process) bool { return p != holder && p != standby })])
		w.site.backAt, standby.link.found = w.now, w.site.old
		w.input(standby, 0, func() { standby.location.beginMove(standby.now.Add(time.Second)) })
		w.wantOneChild(time.Minute)
		if w.checkSettled(w.site.old); w.site.stops > 0 {
			t.Error("the child was stopped")
		}
	})
}

// The dead standby cannot be told from one that still works on the next server.
func TestWorkResumesAfterADeathInAQuickSwitchBack(t *testing.T) {
	onSite(t, 3, func(_ *testing.T, w *world, holder *process) {
		w.moveToNext(w.nodes...)
		w.crashes(w.standbyOf(holder))
		w.switchBack()
		w.wantOneChild(followTime + worldTTL)
		w.checkSettled(w.site.old)
	})
}
