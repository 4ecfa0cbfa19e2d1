package target

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"highlander/gossip"
	"highlander/internal/base/async"
	"highlander/internal/hooks"
)

// storage says whether this process can keep a state folder in a directory.
type storage int

const (
	unusable storage = iota // another user owns it, or it is read-only
	local
	shared    // other hosts may have the same directory
	temporary // not known to last, as the root of a container; it may also be shared
)

// UseDefaultStateFolder gives an embedded node that has no folder yet the folder for its name in the user's
// state directory, if the user has one. Even in a container, the folder survives a restart of the process.
//
// Each name has its own folder, as under $STATE_DIRECTORY. In a shared folder, a new crontab on gossip:// would
// inherit the ids of all earlier ones, and report that they have no holder.
func (c *Cluster) UseDefaultStateFolder(name string) { c.useDefaultStateFolder(name, storageOf) }

func (c *Cluster) useDefaultStateFolder(name string, storageOf func(dir string) storage) {
	hasRandomPort := strings.HasSuffix(c.gossip.Bind, ":0") // nothing identifies its cluster
	if c.server != nil || c.gossip.State != "" || hasRandomPort {
		return
	}
	type place struct {
		dir  string
		kind storage
	}
	found, _ := async.Within(hooks.FolderOpenTime, func() place { // a home that hangs is unusable
		base := stateHome()
		if base == "" {
			return place{kind: unusable}
		}
		dir := filepath.Join(base, "highlander")
		return place{dir, storageOf(nearestExisting(dir))}
	}, func(place) {})
	dir, kind := found.dir, found.kind

	// The path must never change. It omits join, the quorum and the key, which change in the life of a cluster.
	cluster := cmp.Or(c.gossip.Label, gossip.DefaultLabel) + "_" + strings.ReplaceAll(cmp.Or(c.gossip.Bind, "local"), ":", "-")
	switch kind {
	case unusable:
		return
	case shared, temporary: // only here, because a laptop or a container with a volume changes its host name
		host, _ := os.Hostname() // without one, the hosts share a folder like the nodes of one host
		dir = filepath.Join(dir, escapeName(host))
	case local:
	}
	c.gossip.State, c.gossip.StateOptional = filepath.Join(dir, escapeName(cluster), folderName(name)), true
	c.hasDefaultState, c.hasTemporaryState = true, kind == temporary
}

// stateHome returns the user's state directory by the XDG rules, or "" if the user has none. The
// directory need not exist, but a home must, or root would create one such as /nonexistent.
func stateHome() string {
	if dir := os.Getenv("XDG_STATE_HOME"); filepath.IsAbs(dir) {
		return dir
	}
	home := os.Getenv("HOME")
	if _, err := os.Stat(home); err != nil || !filepath.IsAbs(home) {
		return ""
	}
	return filepath.Join(home, ".local", "state")
}

// nearestExisting returns an absolute path, or its nearest parent that is not missing.
func nearestExisting(path string) string {
	for {
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) || path == filepath.Dir(path) {
			return path
		}
		path = filepath.Dir(path)
	}
}
