// Package suite says which tests run, and how many side by side.
package suite

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// IsShort reports whether "go test -short" runs the tests. Unlike [testing.Short], it works while
// packages are initialized, and is not affected by [Parallel].
func IsShort() bool {
	return slices.Contains(os.Args, "-test.short=true") || slices.Contains(os.Args, "-test.short")
}

// SkipIfShort skips a test under "go test -short". The helpers that start processes, servers or
// nodes on a real network call it, so that tests need not.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if IsShort() {
		t.Skip("-short leaves out tests with real processes, servers or networks")
	}
}

// SkipAllIfShort is [SkipIfShort] for a whole package. TestMain calls it before [testing.M.Run].
func SkipAllIfShort() {
	if IsShort() {
		flag.Parse()
		_ = flag.Set("test.skip", ".") // the flag exists in every test binary
	}
}

// IsLong says whether the tests that take long run, too.
func IsLong() bool { return os.Getenv("HIGHLANDER_TEST_LONG") != "" || IsSoak() }

// IsSoak reports whether the tests of "make soak" run, too.
func IsSoak() bool { return os.Getenv("HIGHLANDER_TEST_SOAK") != "" }

// NeedSoak skips a test that only "make soak" runs.
func NeedSoak(t testing.TB) {
	t.Helper()
	if !IsSoak() {
		t.Skip("only the soak check runs this test: set HIGHLANDER_TEST_SOAK=1")
	}
}

// NeedLong skips a test that takes long, unless such tests run, too.
func NeedLong(t *testing.T) {
	t.Helper()
	if !IsLong() {
		t.Skip("this test takes long: HIGHLANDER_TEST_LONG=1 runs it")
	}
}

// Seeds returns how many runs of a simulation are enough to find most mistakes in seconds, or
// more if the long tests run. The race detector is slow, and finds nothing in one goroutine.
func Seeds() uint64 {
	switch {
	case IsShort():
		return 50
	case Race:
		return 200
	case IsLong():
		return 5000
	}
	return 500
}

// Need skips a test for want of a thing that this machine does not have, as err says. Where
// HIGHLANDER_TEST_REQUIRE, a list such as "redis,curl", has that thing, the test fails.
func Need(t testing.TB, thing string, err error) {
	t.Helper()
	const list = "HIGHLANDER_TEST_REQUIRE"
	switch {
	case err == nil:
	case slices.Contains(strings.Split(os.Getenv(list), ","), thing):
		t.Fatalf("%s asks for %s: %v", list, thing, err)
	default:
		t.Skipf("no %s here: %v", thing, err)
	}
}

// Parallel lets so many tests of this process run side by side, unless -parallel says
// otherwise. With the race detector or the long tests, which keep the machine busy, it is half
// as many; without the long tests, it sets -short. TestMain calls it if its tests wait most of
// the time.
func Parallel(tests int) {
	flag.Parse()
	if !IsLong() {
		flag.Set("test.short", "true")
	}
	if Race || IsLong() {
		tests = (tests + 1) / 2
	}
	fuzzing := flag.Lookup("test.fuzz").Value.String() != ""
	if !fuzzing && flag.Lookup("test.parallel").Value.String() == fmt.Sprint(runtime.GOMAXPROCS(0)) {
		flag.Set("test.parallel", strconv.Itoa(tests))
	}
}
