//go:build unix

package compat

import (
	"slices"
	"testing"

	"highlander/internal/test/suite"
)

// release is a version of Highlander that the tests build and run.
type release struct {
	name   string
	commit string // empty for this checkout
}

var (
	v01 = &release{"0.1", "419bacc2df815715ce9c9e1f67a014176879f01c"}
	v02 = &release{"0.2", "bba1ced58b3de6319c2e0ca6f0122d26676f3c46"}
	v03 = &release{"0.3", "1e96db521f50a888a7465c9671ec747fdafd3e51"}
	v04 = &release{"0.4", "ebdf8e0bd741ac054e5e50225bec2180257826d2"}
	v05 = &release{"0.5", "47a931402d57182af45e9827e9591b198027ac1b"}
	v06 = &release{"0.6", "21e53e7d25f0626c536318b9d57e84d9aa1972fc"}
	v07 = &release{"0.7", "8ef03ea4da44c87b7d841b341b6808c6dd75e6dc"}
	v08 = &release{"0.8", "01ea03cbf06792592c7de07f7f621eb604fb441b"}
	v09 = &release{"0.9", "b8d1f4abe753f105517c4a08d619bdecbb342813"}
	v10 = &release{"0.10", "b10c9d40ebf0bf636bd1aca6a8241eb692b42a9b"}
	v11 = &release{"0.11", "23c5222d4cf942ea3819917fa0ee8aa6aa3b37c9"}

	current = &release{name: "current"}

	// published are the releases whose stored data must open, the oldest first. Each has a fixture. Only the latest
	// shares a cluster with this checkout. See docs/reference/compatibility.md.
	published = []*release{v01, v02, v03, v04, v05, v06, v07, v08, v09, v10, v11}
	latest    = published[len(published)-1]

	// commands are the subcommands whose flags must stay; "" is the command itself.
	commands = []string{
		"", "run", "serve", "elect", "status", "move", "ui", "demo", "schema", "forget", "copy-to",
		"cron", "cron list", "cron next", "cron trigger", "cron pause", "cron resume", "cron reset", "cron stop",
	}
)

// publishedSince returns first and the published releases after it.
func publishedSince(first *release) []*release { return published[slices.Index(published, first):] }

// atLeast reports whether r is first or a later release.
func (r *release) atLeast(first *release) bool {
	return r == current || slices.Contains(publishedSince(first), r)
}

// runnableSince returns the releases of publishedSince whose programs the tests may build and run:
// all of them in the soak check, and otherwise only the latest.
func runnableSince(first *release) []*release {
	if suite.Soak {
		return publishedSince(first)
	}
	return published[len(published)-1:]
}

// forEachStored runs a test for each runnable release since first. It is for stored data that no [fixture] has.
func forEachStored(t *testing.T, first *release, test func(*testing.T, *release)) {
	runOn(t, runnableSince(first), test)
}

// forEachPublished runs a test for the latest release.
func forEachPublished(t *testing.T, test func(*testing.T, *release)) {
	runOn(t, []*release{latest}, test)
}

// forEachRelease also runs the test for this checkout. The run for the release proves that the test expects what it did.
func forEachRelease(t *testing.T, test func(*testing.T, *release)) {
	runOn(t, []*release{latest, current}, test)
}

// forEachDirection runs a test for the upgrade from the latest release, and for the rollback to it.
func forEachDirection(t *testing.T, test func(t *testing.T, from, to *release)) {
	forEachPublished(t, func(t *testing.T, old *release) { runBothWays(t, old, test) })
}

func runBothWays(t *testing.T, old *release, test func(t *testing.T, from, to *release)) {
	for direction, releases := range map[string][2]*release{"upgrade": {old, current}, "rollback": {current, old}} {
		t.Run(direction, func(t *testing.T) {
			t.Parallel()
			test(t, releases[0], releases[1])
		})
	}
}

// runOn runs a parallel subtest for each release. It skips the test in the quick check, and if the
// git history lacks a published release.
func runOn(t *testing.T, releases []*release, test func(*testing.T, *release)) {
	suite.NeedCI(t)
	needHistory(t)

	t.Parallel()
	for _, r := range releases {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

func needHistory(t *testing.T) {
	for _, r := range published {
		_, err := output(checkout, "git", "cat-file", "-e", r.commit)
		suite.Need(t, "history", err)
	}
}
