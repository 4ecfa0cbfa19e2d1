package gossip

import (
	"testing"
	"time"

	"highlander"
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

func TestOnlyALocalFolderWithAQuorumIsTrustedAfterARestart(t *testing.T) {
	for _, quorum := range []int{0, 2} {
		for _, storage := range []statehome.Storage{statehome.Local, statehome.Shared, statehome.Temporary} {
			if isTrusted := !mayBeOutdated(storage, quorum); isTrusted != (quorum == 2 && storage == statehome.Local) {
				t.Errorf("with the quorum %d, storage %d is trusted: %t", quorum, storage, isTrusted)
			}
		}
	}
}
