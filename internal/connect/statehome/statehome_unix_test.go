//go:build unix

package statehome

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

func onDisk(string) Storage { return Local }

func TestFolderIsNamedAfterTheLabelTheAddressAndTheOwner(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", "/state")
	for _, test := range []struct{ label, bind, name, want string }{
		{"highlander", "", "shop", "/state/highlander/highlander_local/highlander-shop"},
		{"../a", "", "example.com/shop", "/state/highlander/..%2Fa_local/highlander-example.com%2Fshop"},
		{"highlander", "0.0.0.0:7960", "shop", "/state/highlander/highlander_0.0.0.0-7960/highlander-shop"},
		{"highlander", "127.0.0.1:0", "shop", ""},
	} {
		if got := find(test.label, test.bind, test.name, onDisk).Path; got != test.want {
			t.Errorf("%+v: the folder is %q", test, got)
		}
	}

	t.Setenv("STATE_DIRECTORY", "/lib/a:/lib/b")
	if got := find("highlander", "", "shop", onDisk).Path; got != "/lib/a/highlander/highlander_local/highlander-shop" {
		t.Errorf("with $STATE_DIRECTORY, the folder is %q", got)
	}
}

func TestHostsThatShareAHomeHaveAFolderEach(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", "/state")
	host, err := os.Hostname()
	suite.Must(t, err)
	got := find("highlander", "", "shop", func(string) Storage { return Shared }).Path
	if want := "/state/highlander/" + host + "/highlander_local/highlander-shop"; got != want {
		t.Errorf("the folder is %q, want %q", got, want)
	}
}

func TestFolderNeedsAHome(t *testing.T) {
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
		got := find("highlander", "", "shop", func(dir string) Storage {
			if dir != home {
				t.Errorf("%+v: %s is examined", test, dir)
			}
			return Local
		})
		if got.Path != test.want {
			t.Errorf("%+v: the folder is %q", test, got.Path)
		}
	}
}

func TestTestsHaveNoDefaultFolder(t *testing.T) {
	if OwnerOf(t.Context()).Find != nil {
		t.Error("a node in a test has a default folder")
	}
	if got := Named("shop")("highlander", ""); got != (Folder{}) {
		t.Errorf("a command that a test starts has the folder %+v", got)
	}
}

func TestDirectoryOfAnotherUserOrReadOnlyIsUnusable(t *testing.T) {
	dir := t.TempDir()
	if os.Geteuid() == 0 {
		suite.Must(t, os.Chown(dir, 65534, 65534))
	} else {
		suite.Must(t, os.Chmod(dir, 0o500))
	}
	if got := storageOf(dir); got != Unusable {
		t.Errorf("the storage is %d", got)
	}
}

func TestFolderInMemoryIsUsedButMayNotLast(t *testing.T) {
	dir, err := os.MkdirTemp("/dev/shm", "highlander-test-")
	suite.Need(t, "shm", err)
	defer func() { suite.Must(t, os.RemoveAll(dir)) }()

	t.Setenv("XDG_STATE_HOME", filepath.Join(dir, "state"))
	if got := Named("shop")("highlander", ""); !strings.HasPrefix(got.Path, dir) || got.Storage != Temporary {
		t.Errorf("the folder is %+v", got)
	}
}
