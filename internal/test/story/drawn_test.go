package story

import (
	"flag"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"highlander/internal/test/suite"
)

var (
	seeds         = flag.Uint64("seeds", suite.Seeds()/5, "how many stories to draw")
	embeddedSeeds = flag.Uint64("embedded-seeds", embeddedSeedCount(), "how many stories to draw for the embedded cluster")
	firstSeed     = flag.Uint64("first-seed", suite.FirstSeed(), "the seed of the first story")
	oneSeed       = flag.Uint64("seed", 0, "play only the story of this seed, and log its whole journal")
	onlyKind      = flag.String("cluster", "", "skip the seeds whose cluster is not of this kind")
	onlyCrontabs  = flag.Bool("crontabs", false, "skip the seeds that have no crontab")
	maxFailed     = flag.Int64("max-failed", 5, "stop after so many stories have failed")
)

// embeddedSeedCount is low before the soak check, because a story takes about a second of CPU time.
func embeddedSeedCount() uint64 {
	if suite.Soak && !suite.Race {
		return 300
	}
	return suite.Seeds() / 500
}

func TestDrawnStories(t *testing.T) { playSeeds(t, Draw, *seeds) }

func TestDrawnEmbeddedStories(t *testing.T) { playSeeds(t, DrawEmbedded, *embeddedSeeds) }

func playSeeds(t *testing.T, draw func(seed uint64) Story, count uint64) {
	if *oneSeed != 0 {
		t.Log(playSeed(t, draw, *oneSeed))
		return
	}

	t.Logf("%d seeds from %d", count, *firstSeed)

	// The live heap is small, so by default the collector would run all the time.
	defer debug.SetGCPercent(debug.SetGCPercent(1000))

	var drawn atomic.Uint64
	var failed atomic.Int64
	var players sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		players.Go(func() {
			for n := drawn.Add(1); n <= count && failed.Load() < *maxFailed; n = drawn.Add(1) {
				seed := *firstSeed + n - 1
				if *onlyKind != "" && draw(seed).Cluster.Kind != Kind(*onlyKind) {
					continue
				}
				if *onlyCrontabs && draw(seed).Program.Crontab == nil {
					continue
				}
				if !t.Run(fmt.Sprint(seed), func(t *testing.T) { playSeed(t, draw, seed) }) {
					failed.Add(1)
				}
			}
		})
	}
	players.Wait()
}

func playSeed(t *testing.T, draw func(seed uint64) Story, seed uint64) *Journal {
	journal := Play(t, draw(seed))
	if violations := Check(journal); len(violations) > 0 {
		test, _, _ := strings.Cut(t.Name(), "/")
		t.Errorf("seed %d: %sreplay: go test ./internal/test/story -run %s -seed %[1]d -count 20 -failfast", seed, Report(journal, violations), test)
	}
	return journal
}
