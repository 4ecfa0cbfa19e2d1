package target

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"highlander"
	"highlander/gossip"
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
//
// id is that of the node's job or crontab, or empty if the crontab has no name.
func (c *Cluster) UseDefaultStateFolder(name, id string) {
	c.id = id
	c.useDefaultStateFolder(name, storageOf)
}

func (c *Cluster) useDefaultStateFolder(name string, storageOf func(dir string) storage) {
	hasRandomPort := strings.HasSuffix(c.gossip.Bind, ":0") // nothing identifies its cluster
	if c.server != nil || c.gossip.State != "" || hasRandomPort {
		return
	}
	base := stateHome() // only now, because the home may hang
	if base == "" {
		return
	}

	// The path must never change. It omits join, the quorum and the key, which change in the life of a cluster.
	cluster := cmp.Or(c.gossip.Label, gossip.DefaultLabel) + "_" + strings.ReplaceAll(cmp.Or(c.gossip.Bind, "local"), ":", "-")
	dir := filepath.Join(base, "highlander")
	kind := storageOf(nearestExisting(dir))
	switch kind {
	case unusable:
		return
	case shared, temporary: // only here, because a laptop or a container with a volume changes its host name
		host, _ := os.Hostname() // without one, the hosts share a folder like the nodes of one host
		dir = filepath.Join(dir, escapeName(host))
	case local:
	}
	c.gossip.State, c.gossip.StateOptional = filepath.Join(dir, escapeName(cluster), folderName(name)), true
	c.defaultStorage = kind
}

// limitCatchUp keeps the jobs of a node from repeating a tick that its default folder lacks. began is when the node
// has started.
//
// Nobody has chosen that folder, so without a quorum the jobs may have run without it, as under another user. And if it
// is not on a local disk, it may have hung on all hosts at once. In these cases the records are certain to be complete
// only since the cluster has been up.
func (c *Cluster) limitCatchUp(ctx context.Context, node highlander.Cluster, began time.Time) {
	if c.HasQuorum() && c.defaultStorage == local {
		return
	}
	report, _ := query(ctx, c, queryTimeout, node.Inspect) // after an error, this node's own start counts
	since := c.upSince(report.Members, began)
	hooks.NodeOf(node).CatchUpFrom = since
	hooks.NodeOf(node).NewHintPart()(hooks.Hint{UpSince: since})
}

// upSince returns since when the jobs have been in this cluster without a break. Each node passes that time on in its
// hint, so that it outlasts a rolling deploy. Without a quorum, nodes with other work say nothing about these jobs.
func (c *Cluster) upSince(members []highlander.Member, began time.Time) time.Time {
	for _, m := range members {
		hint := hooks.ParseHint(m.Hint)
		hasSameJobs := hint.Work.IDSum == hooks.IDSum(c.id) || c.id == "" && hint.Work.IDSum == "" && !hint.UpSince.IsZero()
		if since := cmp.Or(hint.UpSince, m.Since); (hasSameJobs || c.HasQuorum()) && !since.IsZero() && since.Before(began) {
			began = since
		}
	}
	return began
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
