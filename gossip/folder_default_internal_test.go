package gossip

import (
	"slices"
	"testing"
	"time"

	"highlander"
	"highlander/gossip/internal/coordinator"
	"highlander/internal/connect/statehome"
	"highlander/internal/hooks"
)

func TestJobsCatchUpFromWhenTheyCameIntoTheCluster(t *testing.T) {
	began := time.UnixMilli(1_800_000_000_000)
	hour, day := began.Add(-time.Hour), began.Add(-24*time.Hour)
	crontab := func(id string, upSince time.Time) hooks.Hint {
		return hooks.Hint{UpSince: upSince, Work: hooks.Work{Kind: "crontab", IDSum: hooks.IDSum(id)}}
	}
	for name, test := range map[string]struct {
		id     string
		quorum int
		other  hooks.Hint
		want   time.Time
	}{
		"a peer":                     {"shop", 0, crontab("shop", day), day},
		"a peer of the last release": {"shop", 0, crontab("shop", time.Time{}), hour},
		"a peer without a name":      {"", 0, hooks.Hint{UpSince: day, Program: hooks.MainModule()}, day},
		"another crontab":            {"shop", 0, crontab("mail", day), began},
		"another program":            {"", 0, hooks.Hint{UpSince: day, Program: "example.com/mail"}, began},
		"a node without jobs":        {"", 0, hooks.Hint{}, began},
		"any node of a quorum":       {"shop", 2, crontab("mail", time.Time{}), hour},
	} {
		d := defaultFolder{owner: statehome.Owner{ID: test.id}, began: began}
		if got := d.upSince([]highlander.Member{{Since: hour, Hint: test.other.String()}}, test.quorum); !got.Equal(test.want) {
			t.Errorf("beside %s: %v, want %v", name, got, test.want)
		}
	}
}

func TestGoProgramCatchesUpBesideAnyNodeThatHasStayedUp(t *testing.T) {
	began := time.UnixMilli(1_800_000_000_000)
	stopped := began.Add(-time.Minute)
	for name, test := range map[string]struct {
		isCommand bool
		since     time.Time
		counts    bool
	}{
		"it has stayed":        {since: stopped.Add(-time.Second), counts: true},
		"it has started since": {since: stopped.Add(time.Second)},
		"beside a crontab":     {since: stopped.Add(-time.Second), isCommand: true},
	} {
		d := defaultFolder{owner: statehome.Owner{HasJobs: test.isCommand}, began: began}
		d.noteContent(&coordinator.NodeState{Clock: stopped.UnixNano()}, false)
		if got := d.upSince([]highlander.Member{{Since: test.since}}, 0); got.Equal(test.since) != test.counts {
			t.Errorf("%s: the jobs catch up from %v", name, got)
		}
	}
}

func TestOnOneHostADefaultFolderAwaitsOnlyThoseOfItsProgram(t *testing.T) {
	others := []coordinator.FolderRef{{Path: "/b/highlander-shop"}, {Path: "...er-shop"}, {Path: "/a/highlander-mail"}, {Path: "/state"}}
	for isLocal, want := range map[bool]int{true: 2, false: 4} {
		d, state := defaultFolder{place: statehome.Folder{Path: "/a/highlander-shop"}}, coordinator.NodeState{Others: slices.Clone(others)}
		if d.noteContent(&state, isLocal); !slices.Equal(state.Others, others[:want]) {
			t.Errorf("on gossip:// (%t), the node waits for %v", isLocal, state.Others)
		}
	}
}

func TestOnlyALocalFolderWithAQuorumIsTrustedAfterARestart(t *testing.T) {
	for _, quorum := range []int{0, 2} {
		for _, storage := range []statehome.Storage{statehome.Local, statehome.Shared, statehome.Temporary} {
			if isTrusted := !mayBeOutdated(storage, quorum); isTrusted != (quorum == 2 && storage == statehome.Local) {
				t.Errorf("with the quorum %d, storage %d is trusted: %t", quorum, storage, isTrusted)
			}
		}
	}
}
