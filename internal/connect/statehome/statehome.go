// Package statehome chooses the state folder of an embedded node whose configuration names none.
package statehome

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
)

// Storage says whether this process can keep a state folder in a directory.
type Storage int

// The kinds of storage.
const (
	Unusable Storage = iota // another user owns it, or it is read-only
	Local
	Shared    // other hosts may have the same directory
	Temporary // not known to last, as the root of a container; it may also be shared
)

// Folder is a default folder, which need not exist. The zero value means that the node cannot have one.
type Folder struct {
	Path    string
	Storage Storage
}

// Owner is the work whose records a default folder keeps. The zero value has no default folder.
type Owner struct {
	// Find returns the folder for a cluster's label and the node's address. It blocks while the user's home hangs.
	Find func(label, bind string) Folder

	HasJobs bool   // the node is known to need the folder, so it creates the folder at its start
	ID      string // of the command's job or crontab, if that has a name
}

type ownerKey struct{}

// WithOwner returns a context with which gossip.Join uses the default folder of o.
func WithOwner(ctx context.Context, o Owner) context.Context {
	return context.WithValue(ctx, ownerKey{}, o)
}

// OwnerOf returns the argument of [WithOwner], or else this program. A test has no default folder, because it would
// find the records of its last run there.
func OwnerOf(ctx context.Context) Owner {
	if o, ok := ctx.Value(ownerKey{}).(Owner); ok || testing.Testing() {
		return o
	}
	return Owner{Find: Named(programName())}
}

// programName returns the import path of the main package. The name of the executable may change with each release,
// and many programs share a name such as "server", so it counts only for a program that was built from a list of files.
func programName() string {
	if info, ok := debug.ReadBuildInfo(); ok && info.Path != "" && info.Path != "command-line-arguments" {
		return info.Path
	}
	return filepath.Base(os.Args[0])
}

// Named returns the [Owner.Find] for a name. Even in a container, its folder survives a restart of the process.
//
// Each name has its own folder. In a shared folder, a new crontab on gossip:// would inherit the ids of all earlier
// ones, and report that they have no holder.
func Named(name string) func(label, bind string) Folder {
	return func(label, bind string) Folder { return find(label, bind, name, storageOf) }
}

func find(label, bind, name string, storageOf func(dir string) Storage) Folder {
	if hasRandomPort := strings.HasSuffix(bind, ":0"); hasRandomPort { // nothing identifies its cluster
		return Folder{}
	}
	base := stateDir()
	if base == "" {
		return Folder{}
	}

	// The path must never change. It omits join, the quorum and the key, which change in the life of a cluster.
	cluster := label + "_" + strings.ReplaceAll(cmp.Or(bind, "local"), ":", "-")
	dir := filepath.Join(base, "highlander")
	storage := storageOf(nearestExisting(dir))
	switch storage {
	case Unusable:
		return Folder{}
	case Shared, Temporary: // only here, because a laptop or a container with a volume changes its host name
		host, _ := os.Hostname() // without one, the hosts share a folder like the nodes of one host
		dir = filepath.Join(dir, escapeName(host))
	case Local:
	}
	return Folder{filepath.Join(dir, escapeName(cluster), FolderName(name)), storage}
}

// stateDir returns the state directory of the systemd unit or of the user, or "" if there is none.
func stateDir() string {
	for _, dir := range append(filepath.SplitList(os.Getenv("STATE_DIRECTORY")), os.Getenv("XDG_STATE_HOME")) {
		if filepath.IsAbs(dir) {
			return dir
		}
	}
	return userStateDir()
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

// maxFolderName keeps the name of a subfolder well below the limit of file systems.
const maxFolderName = 150

// FolderName returns the subfolder of a name. It must never change, or nodes would lose their state.
func FolderName(name string) string { return "highlander-" + escapeName(name) }

// escapeName returns a file name that differs for each name.
func escapeName(name string) string {
	escaped := url.QueryEscape(name)
	if len(escaped) > maxFolderName {
		hash := sha256.Sum256([]byte(name))
		escaped = fmt.Sprintf("%s-%x", escaped[:maxFolderName], hash[:8])
	}
	return escaped
}
