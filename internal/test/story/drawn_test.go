package story

import (
	"flag"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"

	"highlander/internal/test/suite"
)

var (
	seeds        = flag.Uint64("seeds", suite.Seeds()/5, "how many stories to draw")
	firstSeed    = flag.Uint64("first-seed", 1, "the seed of the first story")
	oneSeed      = flag.Uint64("seed", 0, "play only the story of this seed, and log its whole journal")
	onlyKind     = flag.String("cluster", "", "skip the seeds whose cluster is not of this kind")
	onlyCrontabs = flag.Bool("crontabs", false, "skip the seeds that have no crontab")
	maxFailed    = flag.Int64("max-failed", 5, "stop after so many stories have failed")
)

func TestDrawnStories(t *testing.T) {
	if *oneSeed != 0 {
		t.Log(playSeed(t, *oneSeed))
		return
	}

	// The live heap is small, so by default the collector would run all the time.
	defer debug.SetGCPercent(debug.SetGCPercent(1000))

	var drawn atomic.Uint64
	var failed atomic.Int64
	var players sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		players.Go(func() {
			for n := drawn.Add(1); n <= *seeds && failed.Load() < *maxFailed; n = drawn.Add(1) {
				seed := *firstSeed + n - 1
				if *onlyKind != "" && Draw(seed).Cluster.Kind != Kind(*onlyKind) {
					continue
				}
				if *onlyCrontabs && Draw(seed).Program.Crontab == nil {
					continue
				}
				if !t.Run(fmt.Sprint(seed), func(t *testing.T) { playSeed(t, seed) }) {
					failed.Add(1)
				}
			}
		})
	}
	players.Wait()
}

func playSeed(t *testing.T, seed uint64) *Journal {
	journal := Play(t, Draw(seed))
	if violations := Check(journal); len(violations) > 0 {
		t.Errorf("seed %d: %sreplay: go test ./internal/test/story -run Drawn -seed %[1]d -count 20 -failfast", seed, Report(journal, violations))
	}
	return journal
}
