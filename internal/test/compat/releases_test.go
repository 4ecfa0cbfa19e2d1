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

	// commands are the subcommands whose flags must stay; "" is the command itself.
	commands []string

	// mixedOn are the kinds of cluster on which it is upgraded and rolled back.
	mixedOn []string
}

var (
	v01 = &release{
		name:     "0.1",
		commit:   "419bacc2df815715ce9c9e1f67a014176879f01c",
		commands: []string{"", "run", "status", "move", "ui", "demo", "schema"},
		mixedOn:  []string{"embedded", "postgres", "etcd", "kubernetes", "nats", "redis"},
	}
	v02 = &release{
		name:   "0.2",
		commit: "bba1ced58b3de6319c2e0ca6f0122d26676f3c46",
		commands: []string{
			"", "run", "status", "move", "ui", "demo", "schema", "forget",
			"cron", "cron list", "cron next", "cron trigger", "cron pause", "cron resume", "cron reset",
		},
		// 0.2 has the format of 0.1, which covers the other servers but has no MySQL.
		mixedOn: []string{"embedded", "postgres", "mysql"},
	}
	v03 = &release{
		name:     "0.3",
		commit:   "1e96db521f50a888a7465c9671ec747fdafd3e51",
		commands: slices.Concat(v02.commands, []string{"elect", "cron stop"}),
		mixedOn:  []string{"embedded", "postgres", "mysql", "etcd", "kubernetes", "nats", "redis"},
	}
	v04 = &release{
		name:     "0.4",
		commit:   "ebdf8e0bd741ac054e5e50225bec2180257826d2",
		commands: slices.Concat(v03.commands, []string{"serve", "copy-to"}),
		mixedOn:  v03.mixedOn,
	}
	v05 = &release{
		name:     "0.5",
		commit:   "47a931402d57182af45e9827e9591b198027ac1b",
		commands: v04.commands,
		mixedOn:  v04.mixedOn,
	}
	v06 = &release{
		name:     "0.6",
		commit:   "21e53e7d25f0626c536318b9d57e84d9aa1972fc",
		commands: v05.commands,
		mixedOn:  v05.mixedOn,
	}
	v07 = &release{
		name:     "0.7",
		commit:   "8ef03ea4da44c87b7d841b341b6808c6dd75e6dc",
		commands: v06.commands,
		mixedOn:  v06.mixedOn,
	}
	v08 = &release{
		name:     "0.8",
		commit:   "01ea03cbf06792592c7de07f7f621eb604fb441b",
		commands: v07.commands,
		mixedOn:  v07.mixedOn,
	}
	v09 = &release{
		name:     "0.9",
		commit:   "b8d1f4abe753f105517c4a08d619bdecbb342813",
		commands: v08.commands,
		mixedOn:  v08.mixedOn,
	}
	current = &release{name: "current"}

	// published are the supported releases, the oldest first. See docs/reference/compatibility.md.
	published = []*release{v01, v02, v03, v04, v05, v06, v07, v08, v09}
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

// forEachPublished runs a test for each runnable release since first.
func forEachPublished(t *testing.T, first *release, test func(*testing.T, *release)) {
	runOn(t, runnableSince(first), test)
}

// forEachRelease also runs the test for this checkout. The runs for the published releases prove
// that the test expects what they did.
func forEachRelease(t *testing.T, first *release, test func(*testing.T, *release)) {
	runOn(t, slices.Concat(runnableSince(first), []*release{current}), test)
}

// forEachDirection runs a test for the upgrade from each runnable release since first, and for the
// rollback to it.
func forEachDirection(t *testing.T, first *release, test func(t *testing.T, from, to *release)) {
	forEachPublished(t, first, func(t *testing.T, old *release) { runBothWays(t, old, test) })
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
	for _, r := range published {
		_, err := output(checkout, "git", "cat-file", "-e", r.commit)
		suite.Need(t, "history", err)
	}

	t.Parallel()
	for _, r := range releases {
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}
