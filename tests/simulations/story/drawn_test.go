package story

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"highlander/internal/test/suite"
)

var (
	seeds         = flag.Uint64("seeds", suite.Seeds()*9/50, "how many stories to draw")
	aimedSeeds    = flag.Uint64("aimed-seeds", suite.Seeds()/20, "how many stories to draw with aimed faults")
	crowdSeeds    = flag.Uint64("crowd-seeds", suite.Seeds()/40, "how many stories to draw with standbys that rest")
	sickSeeds     = flag.Uint64("sick-seeds", suite.Seeds()/50, "how many stories to draw with a sick host on a server")
	patchSeeds    = flag.Uint64("patch-seeds", suite.Seeds()/50, "how many stories to draw with repeated outages of the server")
	embeddedSeeds = flag.Uint64("embedded-seeds", embeddedSeedCount(), "how many stories to draw for the embedded cluster")
	firstSeed     = flag.Uint64("first-seed", suite.FirstSeed(), "the seed of the first story")
	oneSeed       = flag.Uint64("seed", 0, "play only the story of this seed, and log its whole journal")
	onlyKind      = flag.String("cluster", "", "skip the seeds whose cluster is not of this kind")
	onlyCrontabs  = flag.Bool("crontabs", false, "skip the seeds that have no crontab")
	onlySets      = flag.Bool("sets", false, "skip the seeds that have no set")
	maxFailed     = flag.Int64("max-failed", 5, "stop after so many stories have broken a rule of safety")
)

func TestMain(m *testing.M) {
	// The live heap is small, so by default the collector would run all the time.
	debug.SetGCPercent(1000)

	m.Run()
	suite.PrintExcuses()
}

// embeddedSeedCount is low before the soak check, because a story takes about a second of CPU time.
func embeddedSeedCount() uint64 {
	if suite.Soak && !suite.Race {
		return 300
	}
	return (suite.Seeds() + 250) / 500
}

func TestDrawnStories(t *testing.T) { playSeeds(t, Draw, *seeds, settle, areExact) }

func TestDrawnAimedStories(t *testing.T) { playSeeds(t, DrawAimed, *aimedSeeds, settle) }

func TestDrawnCrowdStories(t *testing.T) {
	// In some stories, each node is the holder or the heir of an id.
	playSeeds(t, DrawCrowd, *crowdSeeds, settle, areExact, share{"have a node that rests", 50, 10, func(j *Journal) bool { return len(j.Rests) > 0 }})
}

func TestDrawnEmbeddedStories(t *testing.T) {
	playSeeds(t, DrawEmbedded, *embeddedSeeds, settle, areExact)
}

func TestDrawnSickStories(t *testing.T) { playSeeds(t, DrawSick, *sickSeeds) }

func TestDrawnPatchNights(t *testing.T) { playSeeds(t, DrawPatchNight, *patchSeeds, settle) }

func TestDrawnSickEmbeddedStories(t *testing.T) { playSeeds(t, DrawSickEmbedded, *embeddedSeeds/3) }

// share is a property that some percent of the stories of a set must have, or the set would check too little.
type share struct {
	name    string
	percent int64
	sample  int64 // the number of stories from which it is checked
	has     func(*Journal) bool
}

var (
	areExact = share{"are checked by the exact rules", 15, 100, func(j *Journal) bool { return !j.Story.IsTangled }}
	settle   = share{"can break the settled rule", 85, 40, canBreakSettledRule}
)

// canBreakSettledRule reports whether the settled rule would notice if a story ended without work, and with an
// empty status.
func canBreakSettledRule(j *Journal) bool {
	settled, _ := j.settled()
	idle := *j
	idle.Runs = filter(j.Runs, func(r *Run) bool { return r.To < settled.From })
	idle.Snapshots = []Snapshot{{At: j.Quiet.To}}
	c := &checker{evidence: newEvidence(&idle)}
	settledRule{c}.check()
	return len(c.violations) > 0
}

// playSeeds plays and checks the stories of a range of seeds.
func playSeeds(t *testing.T, draw func(seed uint64) Story, count uint64, shares ...share) {
	if *oneSeed != 0 {
		journal := Play(t, draw(*oneSeed))
		reportSeed(t, *oneSeed, Check(journal))
		t.Log(journal)
		return
	}

	t.Logf("%d seeds from %d", count, *firstSeed)

	// A panic in any goroutine of a story ends the test binary. Its traceback then has the seed as a label.
	t.Setenv("GODEBUG", os.Getenv("GODEBUG")+",tracebacklabels=1")

	var drawn atomic.Uint64
	var played, unsafe atomic.Int64
	counts := make([]atomic.Int64, len(shares))
	var players sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		players.Go(func() {
			for n := drawn.Add(1); n <= count && unsafe.Load() < *maxFailed; n = drawn.Add(1) {
				seed := *firstSeed + n - 1
				if *onlyKind != "" && draw(seed).Cluster.Kind != Kind(*onlyKind) {
					continue
				}
				if *onlyCrontabs && draw(seed).Program.Crontab == nil || *onlySets && draw(seed).Program.Set == nil {
					continue
				}
				t.Run(fmt.Sprint(seed), func(t *testing.T) {
					pprof.SetGoroutineLabels(pprof.WithLabels(t.Context(), pprof.Labels("story", t.Name())))
					journal := Play(t, draw(seed))
					played.Add(1)
					for i, share := range shares {
						if share.has(journal) {
							counts[i].Add(1)
						}
					}
					if !checkSeed(t, seed, journal) {
						unsafe.Add(1)
					}
				})
			}
		})
	}
	players.Wait()

	for i, share := range shares {
		got, all := counts[i].Load(), played.Load()
		t.Logf("%d of %d stories %s", got, all, share.name)
		if all >= share.sample && !*onlySets && got*100 < all*share.percent {
			t.Errorf("fewer than %d %% of the stories %s", share.percent, share.name)
		}
	}
}

// checkSeed checks the journal of a seed, and returns whether it has kept the rules of safety.
func checkSeed(t *testing.T, seed uint64, journal *Journal) (isSafe bool) {
	violations := Check(journal)
	if !reportSeed(t, seed, violations) {
		return true
	}
	t.Log(journal.excerpt(violations[0]))
	return violations[0].classified().Rule.Kind != suite.Safety
}

func reportSeed(t testing.TB, seed uint64, violations []Violation) (failed bool) {
	t.Helper()
	var classified []suite.Violation
	for _, v := range violations {
		classified = append(classified, v.classified())
	}
	test, _, _ := strings.Cut(t.Name(), "/")
	replay := fmt.Sprintf("go test ./tests/simulations/story -run %s -seed %d -count 20 -failfast", test, seed)
	return suite.Report(t, replay, classified...)
}
