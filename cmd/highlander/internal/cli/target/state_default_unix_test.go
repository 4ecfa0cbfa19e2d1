//go:build unix

package target

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/hooks"
	"highlander/internal/test/suite"
)

// defaultFolder returns the folder of a cron node, given the value of $STATE_DIRECTORY.
func defaultFolder(t *testing.T, url, stateDirectory string, storageOf func(string) storage) string {
	t.Helper()
	c, err := Parse("--cluster", url, suite.Logger())
	suite.Must(t, err)
	c.ChooseStateFolder(stateDirectory, "shop")
	c.useDefaultStateFolder("shop", storageOf)
	if c.gossip.State != "" && c.gossip.StateOptional == strings.Contains(url, "state=") {
		t.Errorf("%s: the folder is optional: %t", url, c.gossip.StateOptional)
	}
	return c.gossip.State
}

func TestJobsCatchUpFromWhenTheyCameIntoTheCluster(t *testing.T) {
	began := time.UnixMilli(1_800_000_000_000)
	hour, day := began.Add(-time.Hour), began.Add(-24*time.Hour)
	member := func(id string, upSince time.Time) highlander.Member {
		hint := hooks.Hint{UpSince: upSince}
		if id != "" {
			hint.Work = hooks.Work{Kind: "crontab", IDSum: hooks.IDSum(id)}
		}
		return highlander.Member{Since: hour, Hint: hint.String()}
	}
	for name, test := range map[string]struct {
		id     string
		quorum int
		other  highlander.Member
		want   time.Time
	}{
		"a peer":                     {"shop", 0, member("shop", day), day},
		"a peer of the last release": {"shop", 0, member("shop", time.Time{}), hour},
		"a peer without a name":      {"", 0, member("", day), day},
		"another crontab":            {"shop", 0, member("mail", day), began},
		"a Go program":               {"", 0, member("", time.Time{}), began},
		"any node of a quorum":       {"shop", 2, member("mail", time.Time{}), hour},
	} {
		c := &Cluster{id: test.id}
		c.gossip.Quorum = test.quorum
		if got := c.upSince([]highlander.Member{test.other}, began); !got.Equal(test.want) {
			t.Errorf("beside %s: %v, want %v", name, got, test.want)
		}
	}
}

func TestOnlyALocalFolderWithAQuorumIsTrustedAfterARestart(t *testing.T) {
	for _, quorum := range []int{0, 2} {
		for _, kind := range []storage{local, shared, temporary} {
			c, node := &Cluster{defaultStorage: kind}, highlandertest.New().Node("a")
			c.gossip.Quorum = quorum
			c.limitCatchUp(t.Context(), node, time.Now())
			if isTrusted := hooks.NodeOf(node).CatchUpFrom.IsZero(); isTrusted != (quorum == 2 && kind == local) {
				t.Errorf("with the quorum %d, storage %d is trusted: %t", quorum, kind, isTrusted)
			}
		}
	}
}

func onDisk(string) storage { return local }

func TestDefaultFolderIsNamedAfterTheLabelTheAddressAndTheID(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", "/state")
	for url, want := range map[string]string{
		"gossip://":                    "/state/highlander/highlander_local/highlander-shop",
		"gossip://?name=cron-1":        "/state/highlander/highlander_local/highlander-shop",
		"gossip://?label=../a":         "/state/highlander/..%2Fa_local/highlander-shop",
		"gossip://localhost":           "/state/highlander/highlander_127.0.0.1-7946/highlander-shop",
		"gossip://:7960?insecure=true": "/state/highlander/highlander_0.0.0.0-7960/highlander-shop",
		"gossip://:7960?insecure=true&join=h1,h2,h3&quorum=2&ports=8": "/state/highlander/highlander_0.0.0.0-7960/highlander-shop",
		"gossip://127.0.0.1:0": "",
		"gossip://?state=own":  "own",
		"redis://localhost":    "",
	} {
		if got := defaultFolder(t, url, "", onDisk); got != want {
			t.Errorf("%s: the folder is %q, want %q", url, got, want)
		}
	}
	if got := defaultFolder(t, "gossip://", "/lib", onDisk); got != "/lib/highlander-shop" {
		t.Errorf("with $STATE_DIRECTORY, the folder is %q", got)
	}
}

func TestHostsThatShareAHomeHaveADefaultFolderEach(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", "/state")
	host, err := os.Hostname()
	suite.Must(t, err)
	got := defaultFolder(t, "gossip://", "", func(string) storage { return shared })
	if want := "/state/highlander/" + host + "/highlander_local/highlander-shop"; got != want {
		t.Errorf("the folder is %q, want %q", got, want)
	}
}

func TestDefaultFolderNeedsAHome(t *testing.T) {
	home := t.TempDir()
	for _, test := range []struct{ stateHome, home, want string }{
		{"", home, home + "/.local/state/highlander/highlander_local/highlander-shop"},
		{"relative", home, home + "/.local/state/highlander/highlander_local/highlander-shop"},
		{"", "", ""},
		{"", ".", ""},
		{"", home + "/nonexistent", ""},
	} {
		t.Setenv("XDG_STATE_HOME", test.stateHome)
		t.Setenv("HOME", test.home)
		got := defaultFolder(t, "gossip://", "", func(dir string) storage {
			if dir != home {
				t.Errorf("%+v: %s is examined", test, dir)
			}
			return local
		})
		if got != test.want {
			t.Errorf("%+v: the folder is %q", test, got)
		}
	}
}

func TestTestsHaveNoDefaultFolder(t *testing.T) {
	if got := defaultFolder(t, "gossip://", "", storageOf); got != "" {
		t.Errorf("the folder is %q", got)
	}
}

func TestDirectoryOfAnotherUserOrReadOnlyIsUnusable(t *testing.T) {
	dir := t.TempDir()
	if os.Geteuid() == 0 {
		suite.Must(t, os.Chown(dir, 65534, 65534))
	} else {
		suite.Must(t, os.Chmod(dir, 0o500))
	}
	if got := storageOf(dir); got != unusable {
		t.Errorf("the storage is %d", got)
	}
}

func TestFolderInMemoryIsUsedButMayNotLast(t *testing.T) {
	dir, err := os.MkdirTemp("/dev/shm", "highlander-test-")
	suite.Need(t, "shm", err)
	defer func() { suite.Must(t, os.RemoveAll(dir)) }()

	t.Setenv("XDG_STATE_HOME", filepath.Join(dir, "state"))
	c, err := Parse("--cluster", "gossip://", suite.Logger())
	suite.Must(t, err)
	if c.UseDefaultStateFolder("shop", "shop"); !strings.HasPrefix(c.gossip.State, dir) || !c.MayForget() {
		t.Errorf("the folder is %q; it may not last: %t", c.gossip.State, c.MayForget())
	}
}
