// Package suite decides which check a test belongs to, and has the helpers that all tests share.
//
// There are three checks, each of which includes the one before it. A build tag selects them:
//
//   - Without a tag, the quick check runs the tests that need only Go and take a few seconds at most.
//   - The tag "ci" adds the tests with servers, root or real processes.
//   - The tag "soak" adds the programs of older releases, more and new seeds, and the tests that take minutes.
//
// With new seeds, the rules of [Safety] have parts of the soak check to themselves: see [Report].
package suite

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// quickTests has the names of the tests that have called [Quick].
var quickTests sync.Map

// Quick puts a test and its subtests into the quick check, although its helpers call [NeedCI]. It is
// for the few tests that try a use from the README with real processes. Call it first.
func Quick(t *testing.T) { quickTests.Store(t.Name(), true) }

// NeedCI skips a test in the quick check. The helpers that start processes call it.
func NeedCI(t testing.TB) {
	t.Helper()
	test, _, _ := strings.Cut(t.Name(), "/")
	if _, quick := quickTests.Load(test); !quick && !CI {
		t.Skip("this test runs with -tags ci")
	}
}

// AllNeedCI is [NeedCI] for a whole package. TestMain calls it before [testing.M.Run].
func AllNeedCI() {
	if !CI {
		flag.Parse()
		_ = flag.Set("test.skip", ".") // the flag exists in every test binary
	}
}

// NeedSoak skips a test unless the soak check runs.
func NeedSoak(t testing.TB) {
	t.Helper()
	if !Soak {
		t.Skip("this test runs with -tags soak")
	}
}

// Need skips a test that needs more than Go, such as a program or root. The quick check always
// skips it, and the others do if err is not nil. If HIGHLANDER_TEST_REQUIRE, a list such as
// "redis-server,curl", has the missing thing, the test fails instead.
func Need(t testing.TB, thing string, err error) {
	t.Helper()
	const list = "HIGHLANDER_TEST_REQUIRE"
	switch {
	case !CI:
		t.Skipf("this test needs %s, and runs with -tags ci", thing)
	case err == nil:
	case slices.Contains(strings.Split(os.Getenv(list), ","), thing):
		t.Fatalf("%s asks for %s: %v", list, thing, err)
	default:
		t.Skipf("no %s here: %v", thing, err)
	}
}

// Seeds returns how many seeds a simulation runs. Under the race detector they are few, since it is
// slow and finds the same races with most of them.
func Seeds() uint64 {
	switch {
	case Race:
		return 200
	case Soak:
		return 25_000
	case CI:
		return 1200
	}
	return 250
}

// FirstSeed returns the seed at which a simulation or a lab starts. It is fixed before the soak check,
// because an old fault must not fail an unrelated change. The soak check looks for new faults.
func FirstSeed() uint64 {
	if Soak {
		return 1 + rand.Uint64N(1_000_000_000)
	}
	return 1
}

// Parallel lets the given number of tests run at once, unless -parallel is set. TestMain calls it
// if its tests mostly wait.
func Parallel(tests int) {
	flag.Parse()
	fuzzing := flag.Lookup("test.fuzz").Value.String() != ""
	if !fuzzing && flag.Lookup("test.parallel").Value.String() == fmt.Sprint(runtime.GOMAXPROCS(0)) {
		_ = flag.Set("test.parallel", strconv.Itoa(tests))
	}
}
