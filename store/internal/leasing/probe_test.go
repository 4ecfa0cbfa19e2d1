package leasing

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"highlander/internal/connect/servererr"
)

// onSite runs a scene with several seeds. The scene is passed a settled cluster with one id, and that id's
// holder.
func onSite(t *testing.T, nodes int, scene func(t *testing.T, w *world, holder *process)) {
	t.Helper()
	for seed := range uint64(5) {
		w := newSite(seed, nodes, 1, 0, nil)
		scene(t, w, w.children()[0])
		for _, v := range w.broken {
			t.Errorf("seed %d: %v", seed, v)
		}
	}
}

// children returns the processes that have a lease of the first id.
func (w *world) children() []*process {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(p *process) bool { return !p.has(w.ids[0], w.now) })
}

func (w *world) standbyOf(holder *process) *process {
	return w.nodes[slices.IndexFunc(w.nodes, func(p *process) bool { return p != holder })]
}

// wantOneChild runs the world for a while, and accepts no excuse for a second child.
func (w *world) wantOneChild(d time.Duration) {
	for end := w.now + d; w.now < end; w.run(w.now + 100*time.Millisecond) {
		if len(w.children()) > 1 {
			w.breaks(ruleOneChild, "two children run")
			return
		}
	}
}

func (w *world) spoilLogins(fault loginFault, nodes ...*process) {
	for _, p := range nodes {
		p.link.fault, p.link.faultUntil = fault, forEver
	}
}

func (w *world) total(of func(*link) int) (sum int) {
	for _, p := range w.nodes {
		sum += of(p.link)
	}
	return sum
}

func probes(l *link) int { return l.probes }

// Rule Ask.
func TestPrimaryThatNeverHangsIsLeft(t *testing.T) {
	for _, name := range []string{"", "unnamed"} {
		onSite(t, 3, func(t *testing.T, w *world, holder *process) {
			w.site.commonName = name
			w.failOver(0, false, 0)
			w.wantOneChild(routineInterval + time.Second)
			if w.checkSettled(w.site.next); w.site.stops > 0 {
				t.Error("the child was stopped")
			}
		})
	}
}

// Rule Ask.
func TestHolderLeavesAFormerPrimaryBeforeALateNodeTakesOver(t *testing.T) {
	onSite(t, 3, func(_ *testing.T, w *world, _ *process) {
		w.run(routineInterval)
		w.failOver(longestStall, true, 20*time.Second)
		w.after(20*time.Second, func() { w.boot(lateHost, 1) })
		w.wantOneChild(time.Minute)
		w.checkSettled(w.site.next)
	})
}

// The holder reaches the new primary in time to keep its lease. The old primary wakes when the standby's logins have
// just begun to work, and the holder's session there has long been silent.
func TestLeaseBeginsOnlyAfterAProbeAfterAnOutage(t *testing.T) {
	onSite(t, 2, func(_ *testing.T, w *world, holder *process) {
		standby := w.standbyOf(holder)
		standby.link.loginTime = 3 * time.Second
		standby.link.lag = 11 * time.Second
		w.failOver(11*time.Second, true, 0)
		holder.link.on = nil // its old connection is gone
		holder.link.watched = nil
		w.watchOn(holder, w.site.next)
		w.site.old.commitsAt = 0 // the holder's last renewal is not held back until the old server wakes
		w.wantOneChild(time.Minute)
		w.checkSettled(w.site.next)
	})
}

// Rule Ask first.
func TestLeaseWaitsForAProbeForAtMostATTL(t *testing.T) {
	for fault, wait := range map[loginFault]time.Duration{loginWorks: 0, loginFull: 0, loginDenied: worldTTL, loginHeld: worldTTL} {
		onSite(t, 3, func(t *testing.T, w *world, _ *process) {
			w.spoilLogins(fault, w.nodes...)
			w.site.old.answersAt = w.now + 2*worldTTL
			if w.run(w.site.old.answersAt + wait - time.Second); len(w.children()) > 0 {
				t.Errorf("with fault %d, the child is back a second early", fault)
			}
			w.run(w.now + 4*time.Second)
			w.checkSettled(w.site.old)
		})
	}
}

// Rule Stay together.
func TestHolderThatCannotLogInStopsIfAPeerHasNotComeBack(t *testing.T) {
	for _, fault := range []loginFault{loginRefused, loginDenied, loginHeld} {
		onSite(t, 2, func(t *testing.T, w *world, holder *process) {
			w.spoilLogins(fault, holder)
			w.failOver(longestStall, true, 0)
			w.watchOn(w.standbyOf(holder), w.site.next)
			if w.run(w.now + longestStall + time.Second); w.site.stops > 0 {
				t.Error("the stall itself has stopped the child")
			}
			w.run(w.now + worldTTL)
			w.wantOneChild(5 * time.Minute)

			holder.link.faultUntil = 0
			w.wantOneChild(worldTTL + time.Minute)
			w.checkSettled(w.site.next)
		})
	}
}

// Rule Stay together.
func TestNodeWithAStaleNameRunsNoChildBehindAPeerThatHasMoved(t *testing.T) {
	onSite(t, 3, func(_ *testing.T, w *world, holder *process) {
		w.standbyOf(holder).link.lag = followTime
		w.failOver(0, false, 0)
		w.wantOneChild(followTime + worldTTL)
		w.checkSettled(w.site.next)
	})
}

func TestNodeStaysBehindUntilEveryPeerThatHasMovedIsBack(t *testing.T) {
	onSite(t, 3, func(_ *testing.T, w *world, holder *process) {
		behind := w.standbyOf(holder)
		behind.link.lag = followTime
		isOnOld := func(p *process) bool { return p != behind && p.link.on == w.site.old }
		for w.failOver(0, false, 0); slices.ContainsFunc(w.nodes, isOnOld); {
			w.run(w.now + 100*time.Millisecond)
		}

		// The first node that has moved follows a stale name back, and dies.
		holder.link.lag = forEver
		w.watchOn(holder, w.site.old)
		w.run(w.now + time.Second)
		w.crashes(holder)

		w.wantOneChild(followTime + worldTTL)
		w.checkSettled(w.site.next)
	})
}

func TestNodeThatCannotLogInNeverTakesOverBehindAPeerThatHasMoved(t *testing.T) {
	for _, fault := range []loginFault{loginRefused, loginHeld, loginDenied, loginFull} {
		onSite(t, 2, func(_ *testing.T, w *world, holder *process) {
			w.spoilLogins(fault, w.standbyOf(holder))
			w.failOver(0, false, 0)
			w.wantOneChild(3 * followTime)
		})
	}
}

func TestWorkResumesIfThePeerThatHasMovedHasGoneAstray(t *testing.T) {
	onSite(t, 2, func(_ *testing.T, w *world, holder *process) {
		w.standbyOf(holder).link.lag = forEver
		w.failOver(0, false, 0)
		w.run(w.now + routineInterval)
		w.crashes(holder)
		w.run(w.now + followTime + worldTTL)
		w.checkSettled(w.site.old)
	})
}

func TestNoLeaseBeginsBehindAPeerThatHasMoved(t *testing.T) {
	onSite(t, 2, func(t *testing.T, w *world, holder *process) {
		standby := w.standbyOf(holder)
		standby.link.lag = forEver
		for w.failOver(0, false, 0); holder.link.on == w.site.old; {
			w.run(w.now + 100*time.Millisecond)
		}
		w.input(standby, 0, func() { w.acquire(standby, "free") })
		if w.run(w.now + worldTTL); standby.leases["free"] != nil {
			t.Error("a lease has begun on the former primary")
		}
	})
}

// Both the holder and the heir have reconnected to the new primary in a stall that the resting nodes have not noticed.
func TestCrowdAsksBeforeItReplacesSilentHolders(t *testing.T) {
	for seed := range uint64(20) {
		w := newSite(seed, 6, 1, 3, nil)
		w.failOver(0, false, 0)
		for _, p := range w.nodes {
			if p.link.loginTime = 2 * time.Second; !p.IsResting() {
				w.watchOn(p, w.site.next)
			}
		}
		w.wantOneChild(2 * worldTTL)
		w.checkSettled(w.site.next)
		report(t, w, "none", seed)
	}
}

func TestCrowdLeavesAPrimaryThatCommitsNothing(t *testing.T) {
	w := newSite(1, 30, 1, 0, nil)
	w.site.refusesWrites = true
	for _, p := range w.nodes {
		p.link.loginTime = time.Second // so that each reconnect ends on the old connection
	}
	w.failOver(0, false, 0)
	w.wantOneChild(2 * worldTTL)
	w.checkSettled(w.site.next)
	report(t, w, "none", 1)
}

// beginRideOnSite returns a settled cluster whose nodes ride out outages for five minutes, and its holder.
func beginRideOnSite(standbys int) (*world, *process) {
	w := newWorld(1, faults{rideOut: 5 * time.Minute}, 0, 1, 0, false)
	w.site = &site{old: &server{name: "old", records: map[string]Record{}}, moveAt: forEver, backAt: forEver}
	holder := w.boot("a", 1)
	w.run(worldTTL)
	for i := range standbys {
		w.boot(fmt.Sprint("b", i), 1)
	}
	w.run(faultAt)
	return w, holder
}

func TestFullServerDelaysNoTakeOverFromADeadRider(t *testing.T) {
	for _, standbys := range []int{1, 2, 20} {
		for _, fullFor := range []time.Duration{0, time.Minute} {
			w, holder := beginRideOnSite(standbys)
			for _, p := range w.nodes {
				p.link.fault, p.link.faultUntil = loginFull, w.now+fullFor
			}
			w.site.old.answersAt = w.now + 8*time.Second
			w.crashes(holder)
			w.wantOneChild(8*time.Second + worldTTL + time.Second)
			if children := w.children(); len(children) != 1 || children[0] == holder {
				t.Errorf("none of %d standbys has taken over from a server that was full for %v", standbys, fullFor)
			}
		}
	}
}

func TestFullServerDelaysNoTakeOverWithoutAnOutage(t *testing.T) {
	for _, standbys := range []int{1, 2, 20} {
		w, holder := beginRideOnSite(standbys)
		w.spoilLogins(loginFull, w.nodes...)
		w.crashes(holder)
		w.wantOneChild(worldTTL + time.Second)
		w.checkSettled(w.site.old)
		report(t, w, "none", 1)
	}
}

func TestCrowdReplacesARiderThatHasDiedWithItsHeir(t *testing.T) {
	w, _ := beginRideOnSite(20)
	for _, p := range slices.Clone(w.nodes) {
		if !p.IsResting() {
			w.crashes(p)
		}
	}
	w.wantOneChild(worldTTL + 3*time.Second)
	w.checkSettled(w.site.old)
	report(t, w, "none", 1)
}

func TestLockCostsACrowdNoProbes(t *testing.T) {
	w := newSite(1, 30, 1, 0, nil)
	resting := slices.DeleteFunc(slices.Clone(w.nodes), func(p *process) bool { return !p.IsResting() })
	for _, p := range resting {
		p.SetServerCause(servererr.Locked)
	}
	w.site.old.commitsAt = w.now + 2*worldTTL
	w.run(w.site.old.commitsAt)
	if probed := slices.DeleteFunc(resting, func(p *process) bool { return p.link.probes == 0 }); len(probed) > 0 {
		t.Errorf("%d resting nodes have probed", len(probed))
	}
}

func TestNodeThatIsLeftBehindLeavesTheWorkToOneThatCanLogIn(t *testing.T) {
	onSite(t, 3, func(t *testing.T, w *world, holder *process) {
		w.spoilLogins(loginDenied, holder)
		w.site.old.answersAt = w.now + longestStall
		w.crashes(w.standbyOf(holder))
		w.wantOneChild(time.Minute)
		if w.checkSettled(w.site.old); slices.Contains(w.children(), holder) {
			t.Error("the holder runs its child")
		}
	})
}

func TestDeathBeforeAStallStopsNoChild(t *testing.T) {
	onSite(t, 3, func(t *testing.T, w *world, holder *process) {
		w.spoilLogins(loginDenied, w.nodes...)
		w.crashes(w.standbyOf(holder))
		w.run(w.now + worldTTL*3/4)
		w.site.old.answersAt = w.now + longestStall
		if w.run(w.now + time.Minute); w.site.stops > 0 {
			t.Error("the child was stopped")
		}
	})
}

func TestProbeThatReachesAReplicaStopsNoChild(t *testing.T) {
	for replicas := 1; replicas <= 3; replicas++ {
		onSite(t, 3, func(t *testing.T, w *world, holder *process) {
			for _, p := range w.nodes {
				p.link.replicas = replicas
			}
			w.site.old.answersAt = w.now + longestStall
			w.crashes(w.standbyOf(holder))
			for range 3 { // in a stall, only the logins that reach a replica end
				w.run(w.site.old.answersAt + 8*time.Second + w.upTo(3*time.Second))
				w.site.old.answersAt = w.now + 3500*time.Millisecond
			}
			if w.run(w.now + 2*time.Minute); w.site.stops > 0 {
				t.Errorf("with %d replicas, the child was stopped %d times", replicas, w.site.stops)
			}
		})
	}
}

func TestDeniedPasswordIsTriedAgainOnlyWhenItHasChanged(t *testing.T) {
	w := newSite(1, 10, 10, 0, nil)
	w.run(2 * time.Minute)
	w.spoilLogins(loginDenied, w.nodes...)
	before := w.total(probes)
	if w.run(10 * time.Minute); w.total(probes) > before+2 { // two holders may probe within one renewal
		t.Errorf("%d probes of ten holders have logged in", w.total(probes)-before)
	}

	before = w.total(probes)
	for _, p := range w.nodes {
		p.link.password, p.link.faultUntil = 1, 0
	}
	if w.run(w.now + 2*routineInterval); w.total(probes) < before+10 {
		t.Errorf("with a new password, only %d probes have logged in", w.total(probes)-before)
	}
}

// The nodes have started after the fail-over, and so have never seen the former primary.
func TestStaleNameLeadsNoNewNodeToAFormerPrimary(t *testing.T) {
	onSite(t, 2, func(t *testing.T, w *world, _ *process) {
		w.failOver(0, false, 0)
		for _, p := range slices.Clone(w.nodes) {
			w.crashes(p)
			w.after(2*time.Second, func() { w.boot(p.host, 2) })
		}
		w.run(w.now + 45*time.Second)
		w.site.backAt = w.now
		w.run(w.now + staleTime)
		w.checkSettled(w.site.next)

		// Once a new node renews on the old server, the others must move there without further delay.
		w.boot(lateHost, 1)
		w.wantOneChild(time.Minute)
		w.checkSettled(w.site.old)
	})
}

func TestEmptyServerIsFollowedWhenANodeStartsThere(t *testing.T) {
	for _, stall := range []time.Duration{0, longestStall} {
		onSite(t, 3, func(t *testing.T, w *world, _ *process) {
			w.failOver(stall, true, 10*time.Second)
			clear(w.site.next.records)
			w.wantOneChild(5 * time.Minute)
			if w.checkSettled(w.site.old); w.site.stops > 0 {
				t.Error("the child was stopped")
			}
			w.boot(lateHost, 1)
			w.run(w.now + worldTTL)
			w.wantOneChild(time.Minute)
			w.checkSettled(w.site.next)
		})
	}
}

func TestEmptyServerReplacesOneThatCommitsNothing(t *testing.T) {
	onSite(t, 3, func(_ *testing.T, w *world, _ *process) {
		w.site.refusesWrites = true
		for _, p := range w.nodes {
			p.link.loginTime = time.Second // so that each reconnect ends on the old connection
		}
		w.failOver(0, false, 0)
		clear(w.site.next.records)
		w.wantOneChild(2 * worldTTL)
		w.checkSettled(w.site.next)
	})
}

func TestSwitchBackWithoutReplicationIsFollowed(t *testing.T) {
	onSite(t, 3, func(_ *testing.T, w *world, _ *process) {
		w.failOver(0, false, 0)
		w.wantOneChild(2 * routineInterval)
		w.site.backAt = w.now
		w.wantOneChild(routineInterval + staleTime + worldTTL)
		w.checkSettled(w.site.old)
	})
}

func TestStaleNameLeadsNoNodeBack(t *testing.T) {
	onSite(t, 3, func(t *testing.T, w *world, holder *process) {
		w.failOver(worldTTL, true, 0)
		w.run(w.now + 2*worldTTL)
		w.site.backAt = w.now
		w.site.next.commitsAt = w.now + 3500*time.Millisecond // which causes probes
		w.spoilLogins(loginHeld, w.nodes...)                  // a reconnect may go either way
		for _, p := range w.nodes {
			p.link.faultUntil = w.now + longestStall
		}
		w.run(w.now + 2*worldTTL)
		w.checkSettled(w.site.next)

		// Now the old server really becomes the primary again, with the current records.
		w.site.old.records = maps.Clone(w.site.next.records)
		w.wantOneChild(time.Minute)
		w.checkSettled(w.site.old)
	})
}

func TestGroupBehindOneAddressIsNoFailOver(t *testing.T) {
	onSite(t, 3, func(t *testing.T, w *world, _ *process) {
		w.site.isGroup = true
		w.run(10 * time.Minute)
		if moves := w.total(func(l *link) int { return l.moves }); moves > 0 || w.total(probes) < 9 {
			t.Errorf("%d moves after %d probes", moves, w.total(probes))
		}
	})
}

func TestHolderStaysWithNodesThatCannotFollowIt(t *testing.T) {
	onSite(t, 3, func(_ *testing.T, w *world, holder *process) {
		older := w.standbyOf(holder)
		older.link.name = ""
		w.report(older, Changes{All: true, Records: w.site.old.snapshot()})
		w.run(w.now + worldTTL)
		w.failOver(0, false, 0)
		w.wantOneChild(5 * time.Minute)
		w.checkSettled(w.site.old)
	})
}

// The record of an id that nobody wants any more names its last holder for ever.
func TestLongDeadHolderCausesNoProbes(t *testing.T) {
	for _, nodes := range []int{3, 15} {
		w := newSite(1, nodes, 1, 0, nil)
		holder := w.children()[0]
		for _, p := range w.nodes {
			if p != holder {
				w.input(p, 0, func() { p.Release(p.ids.find(w.ids[0]).waiting[0].number) })
			}
		}
		w.crashes(holder)
		w.run(w.now + 2*time.Minute)
		before := w.total(probes)
		if w.run(w.now + 5*time.Minute); w.total(probes) > before {
			t.Errorf("%d nodes make %d more probes", nodes, w.total(probes)-before)
		}
	}
}

func TestProbesDoNotGrowWithTheCluster(t *testing.T) {
	for _, size := range []struct{ nodes, ids int }{{3, 1}, {12, 12}, {30, 1}} {
		w := newSite(1, size.nodes, size.ids, 0, nil)
		w.run(2 * time.Minute)
		holders := 0
		for _, p := range w.nodes {
			if p.IsHolding() {
				holders++
			}
		}
		for name, fault := range map[string]func(){
			"a stall":       func() { w.site.old.answersAt = w.now + longestStall },
			"a silent node": func() { w.crashes(w.standbyOf(w.children()[0])) },
		} {
			before := w.total(probes)
			fault()
			w.run(w.now + routineInterval*5/6)
			if more := w.total(probes) - before - holders; more > 7 {
				t.Errorf("%+v: %s causes %d probes beside the routine ones", size, name, more)
			}
		}
	}
}
