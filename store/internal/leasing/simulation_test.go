package leasing

import (
	"flag"
	"fmt"
	"math"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

var (
	simSeeds     = flag.Uint64("seeds", suite.Seeds(), "how many seeds to simulate, over all profiles")
	simSeed      = flag.Uint64("seed", 0, "simulate this seed only, and tell what happens")
	simFirstSeed = flag.Uint64("first-seed", suite.FirstSeed(), "the first seed of each profile")
	simProfile   = flag.String("profile", "", "simulate this profile only")
	simAim       = flag.Uint64("aim", 2, "aim the faults of the seeds that are multiples of this number, or of none if it is 0")
)

// The invariants that each simulated cluster (a world) is checked against. A Safety rule must never be
// broken. A Waits rule limits how long the cluster may take to recover, or requires that it keeps running.
var (
	ruleOneChild        = suite.Rule{Kind: suite.Safety, Name: "one child"}
	ruleTokens          = suite.Rule{Kind: suite.Safety, Name: "tokens grow"}
	ruleSlots           = suite.Rule{Kind: suite.Safety, Name: "slots are separate"}
	ruleLastSave        = suite.Rule{Kind: suite.Safety, Name: "loads the last save"}
	ruleNoLateSave      = suite.Rule{Kind: suite.Safety, Name: "no late save"}
	ruleDataPrevails    = suite.Rule{Kind: suite.Safety, Name: "nothing never outranks data"}
	ruleNoStartInOutage = suite.Rule{Kind: suite.Safety, Name: "nothing starts in an outage"}
	ruleKeptAWeek       = suite.Rule{Kind: suite.Safety, Name: "kept for a week"}
	ruleStaysPurged     = suite.Rule{Kind: suite.Safety, Name: "purged data stays deleted"}
	ruleNoPanic         = suite.Rule{Kind: suite.Safety, Name: "no panic"}

	// ruleFullScan checks that deciding every id finds nothing that the agenda has missed. It counts as a
	// safety rule because a scan that finds something changes the node, which invalidates the other checks.
	ruleFullScan = suite.Rule{Kind: suite.Safety, Name: "same as a full scan"}

	ruleRecovery  = suite.Rule{Kind: suite.Waits, Name: "somebody runs it"}
	ruleRollCall  = suite.Rule{Kind: suite.Waits, Name: "the pause ends with the roll call"}
	ruleRiddenOut = suite.Rule{Kind: suite.Waits, Name: "a restart is ridden out"}
)

// profiles names the combinations of faults that the simulation injects.
var profiles = map[string]faults{
	"calm":          {},
	"crash":         {crash: 3 * worldTTL},
	"guard":         {crash: 3 * worldTTL, guard: true, lost: .1, late: .03},
	"proof":         {crash: 3 * worldTTL, proof: true, lost: .1, late: .03},
	"net":           {lost: .1, late: .03, cut: 5 * worldTTL, hang: 5 * worldTTL, renew: 5 * worldTTL},
	"freeze":        {freeze: 3 * worldTTL, crash: 10 * worldTTL, lost: .02, late: .01},
	"mix":           {lost: .1, late: .03, cut: 5 * worldTTL, hang: 5 * worldTTL, renew: 5 * worldTTL, crash: 5 * worldTTL, freeze: 5 * worldTTL},
	"late":          {hand: worldTTL / 2, late: .2, lost: .01, cut: 5 * worldTTL},
	"hand":          {hand: worldTTL, renew: 3 * worldTTL, crash: 5 * worldTTL},
	"forget":        {forget: 2 * worldTTL, hang: 5 * worldTTL, crash: 5 * worldTTL},
	"restore":       {restore: 2 * worldTTL, hang: 5 * worldTTL, crash: 5 * worldTTL},
	"poll":          {poll: time.Second, lost: .1, late: .03, cut: 5 * worldTTL, hang: 5 * worldTTL, crash: 5 * worldTTL, freeze: 5 * worldTTL, guard: true},
	"poll-hand":     {poll: 250 * time.Millisecond, hand: worldTTL, renew: 3 * worldTTL, crash: 5 * worldTTL},
	"poll-forget":   {poll: 250 * time.Millisecond, forget: 2 * worldTTL, crash: 5 * worldTTL},
	"slow":          {commit: 400 * time.Millisecond, poll: 250 * time.Millisecond, lost: .02, cut: 10 * worldTTL, crash: 5 * worldTTL},
	"placed":        {placed: true, lost: .1, late: .03, cut: 5 * worldTTL, hang: 5 * worldTTL, crash: 5 * worldTTL, freeze: 5 * worldTTL},
	"saves":         {saves: true, poll: 250 * time.Millisecond, lost: .1, late: .05, cut: 5 * worldTTL, hang: 5 * worldTTL, crash: 5 * worldTTL, freeze: 3 * worldTTL},
	"saves-forget":  {saves: true, forget: 2 * worldTTL, hang: 5 * worldTTL, late: .01, crash: 5 * worldTTL},
	"saves-restore": {saves: true, restore: 2 * worldTTL, hang: 5 * worldTTL, crash: 5 * worldTTL},
	"saves-hand":    {saves: true, hand: worldTTL, hang: 5 * worldTTL, crash: 5 * worldTTL},
	"wipe":          {saves: true, wipe: 5 * worldTTL, poll: time.Second, crash: 10 * worldTTL},
	"restart":       {restart: 2 * worldTTL, saves: true},
	"restart-mix":   {restart: 3 * worldTTL, poll: 250 * time.Millisecond, lost: .05, late: .02, cut: 10 * worldTTL, crash: 5 * worldTTL, freeze: 10 * worldTTL},
	"ride":          {restart: 2 * worldTTL, rideOut: 4 * worldTTL, saves: true},
	"ride-crash":    {restart: 3 * worldTTL, rideOut: 4 * worldTTL, crash: 5 * worldTTL, guard: true},
	"ride-cut":      {restart: 5 * worldTTL, rideOut: 4 * worldTTL, saves: true, cut: 4 * worldTTL, freeze: 10 * worldTTL},
	"purge":         {retire: 3 * worldTTL, saves: true, wrongClocks: true, poll: 250 * time.Millisecond, lost: .1, late: .01, cut: 20 * worldTTL, hang: 10 * worldTTL, crash: 8 * worldTTL, freeze: 10 * worldTTL},
	"purge-sleep":   {retire: 3 * worldTTL, saves: true, wrongClocks: true, poll: 250 * time.Millisecond, sleep: 15 * worldTTL, crash: 20 * worldTTL},
	"purge-forget":  {retire: 3 * worldTTL, saves: true, wrongClocks: true, forget: 4 * worldTTL, hang: 10 * worldTTL, crash: 10 * worldTTL},
	"purge-restore": {retire: 3 * worldTTL, saves: true, wrongClocks: true, restore: 3 * worldTTL, hang: 10 * worldTTL, crash: 10 * worldTTL},
	"wild": {lost: .1, late: .03, cut: 5 * worldTTL, hang: 5 * worldTTL, renew: 5 * worldTTL, crash: 5 * worldTTL, freeze: 5 * worldTTL,
		hand: 2 * worldTTL, forget: 4 * worldTTL},
}

// crowdPrefix turns the name of a profile into that of its variant with resting nodes.
const crowdPrefix = "crowd-"

// simulate runs the world of a seed to its end, and returns it.
func simulate(profile string, seed uint64, tell func(string)) *world {
	name, isCrowd := strings.CutPrefix(profile, crowdPrefix)
	f, nodes, ids := profiles[name], 2+int(seed/2%6), 1+int(seed/12%5)
	if isCrowd { // some of these clusters are only just a crowd, so crashes end the rest
		nodes, ids, f.crowd = 4+int(seed%7), 1+int(seed/14%2), 1+int(seed/28%4)
	}
	calm := 8 * worldTTL
	if f.retire > 0 { // these runs are long, so their clusters are small
		calm, nodes, ids = 4*worldRetention, min(nodes, 2+f.crowd+int(seed/2%2)), min(ids, 2)
	}
	w := newWorld(seed, f, nodes, ids, calm, *simAim > 0 && seed%*simAim == 0)
	w.tell = tell
	w.runToEnd()
	w.trace.finish(fmt.Sprint(profile, "/", seed))
	return w
}

// runToEnd runs the faults and the recovery. It records a panic as a violation, which names the seed.
func (w *world) runToEnd() {
	defer func() {
		if cause := recover(); cause != nil {
			w.breaks(ruleNoPanic, cause, "\n", string(debug.Stack()))
		}
	}()
	w.run(w.calm)
	w.heal()
	w.run(w.calm + 3*worldTTL)
	if w.recovery > w.recoveryLimit() && !w.placed { // moves leave gaps
		w.breaks(ruleRecovery, "an id was not held for ", w.recovery)
	}
	w.checkStoredCheckpoints()
}

// recoveryLimit allows for the time-out of a silent watch, and for the roll call or the expiry that the next
// watch may begin. A resting node that has sent a renewal gives its watch a whole TTL.
func (w *world) recoveryLimit() time.Duration {
	const rollCall, margin = worldTTL, worldTTL / 6
	silence := max(idleWatchTimeout(worldTTL), min(w.lateNews-w.calm, worldTTL))
	return silence + rollCall + margin
}

// TestOneHolderWhateverHappens simulates clusters in which messages are lost, nodes
// crash and freeze, records are changed by hand, and the server forgets. Each profile also runs
// as a crowd, with a lowered threshold. To see what happens in one cluster:
//
//	go test ./store/internal/leasing -v -run WhateverHappens -profile wild -seed 7
func TestOneHolderWhateverHappens(t *testing.T) {
	seeds := map[string]uint64{}
	for profile := range profiles {
		seeds[profile] = *simSeeds/uint64(len(profiles)) + 1
		seeds[crowdPrefix+profile] = seeds[profile]/3 + 1
	}
	for profile := range seeds {
		if *simProfile != "" && *simProfile != profile {
			continue
		}
		t.Run(profile, func(t *testing.T) {
			if *simSeed != 0 {
				report(t, simulate(profile, *simSeed, func(line string) { t.Log(line) }), profile, *simSeed)
				return
			}
			simulateMany(t, profile, seeds[profile])
		})
	}
}

// In this run, a node begins to wait for a witness while an id waits for its renewal.
func TestWaitForAWitnessAddsNoDeadlineBehindTheAgenda(t *testing.T) {
	const profile, seed = "crowd-poll", 519905044
	report(t, simulate(profile, seed, nil), profile, seed)
}

func simulateMany(t *testing.T, profile string, seeds uint64) {
	var mu sync.Mutex
	var recovery []time.Duration
	var leases, saves, moves, rides, rests, purged int
	var workers sync.WaitGroup
	each := uint64(runtime.GOMAXPROCS(0))
	for first := range each {
		workers.Go(func() {
			for n := first; n < seeds; n += each {
				seed := *simFirstSeed + n
				w := simulate(profile, seed, nil)
				mu.Lock()
				report(t, w, profile, seed)
				recovery = append(recovery, w.recovery)
				leases += w.leases
				saves += w.checkpoints.confirmedSaves
				moves += w.moves
				rides += w.rides
				rests += w.rests
				purged += w.purges.deletedIDs
				mu.Unlock()
			}
		})
	}
	workers.Wait()
	slices.Sort(recovery)
	t.Logf("%d seeds, %d leases; recovery: median %v, longest %v", seeds, leases, recovery[len(recovery)/2], recovery[len(recovery)-1])
	name, isCrowd := strings.CutPrefix(profile, crowdPrefix)
	if profiles[name].retire > 0 {
		t.Logf("%d ids were purged", purged)
		if purged == 0 && seeds >= 10 { // a single run may have none
			t.Fail()
		}
	}
	if isCrowd && rests == 0 { // other clusters may rest too, while the sessions of crashed nodes count
		t.Errorf("nodes have rested in %d steps", rests)
	}
	if profiles[name].saves && saves == 0 || profiles[name].placed && moves == 0 {
		t.Errorf("%d saves were confirmed, and %d moves asked for", saves, moves)
	}
	if profiles[name].rideOut > 0 && rides == 0 {
		t.Error("no outage was ridden out")
	}
	if leases == 0 {
		t.Error("no lease has begun")
	}
}

func report(t testing.TB, w *world, profile string, seed uint64) {
	t.Helper()
	replay := fmt.Sprintf("go test ./store/internal/leasing -v -run WhateverHappens -profile %s -aim %d -seed %d", profile, *simAim, seed)
	suite.Report(t, replay, w.broken...)
}

func TestPartsOfTheSoakCheckFailForTheirRules(t *testing.T) {
	t.Run("a token that falls", func(t *testing.T) {
		w := newWorld(1, faults{}, 3, 1, 8*worldTTL, false)
		w.top["1"] = math.MaxUint64
		w.runToEnd()
		suite.ExpectParts(t, suite.Safety, func(t testing.TB) { report(t, w, "calm", 1) })
	})
	t.Run("an id that nobody runs", func(t *testing.T) {
		w := newWorld(1, faults{}, 0, 1, worldTTL, false)
		w.runToEnd()
		suite.ExpectParts(t, suite.Waits, func(t testing.TB) { report(t, w, "calm", 1) })
	})
}
