package coordinator

import (
	"cmp"
	"slices"
	"strings"
)

// FolderIDs identifies a state folder by its most recent IDs, newest first and separated by spaces. A folder
// gets a new ID at each start of its node, so that a copied folder can be told apart from its original. Other
// nodes remember the ID that they saw last, and recognize the folder as long as that ID is among its
// FolderIDs (rule Folder id).
type FolderIDs string

// maxFolderIDs is how many IDs a folder remembers. If node A restarts this many times while node B is down, B
// no longer recognizes A's folder. B may then wait for that folder in vain until FolderWait has passed.
const maxFolderIDs = 8

// With returns f with id as the newest ID. It drops the oldest ID if there are more than maxFolderIDs.
func (f FolderIDs) With(id string) FolderIDs {
	ids := append([]string{id}, strings.Fields(string(f))...)
	return FolderIDs(strings.Join(ids[:min(len(ids), maxFolderIDs)], " "))
}

// Current returns the newest ID.
func (f FolderIDs) Current() string {
	id, _, _ := strings.Cut(string(f), " ")
	return id
}

// Has reports whether id is the folder's current ID or one of its earlier IDs.
func (f FolderIDs) Has(id string) bool {
	// Every Ready compares all pairs of folders, so rule out most IDs first with strings.Contains, which does
	// not allocate.
	return strings.Contains(string(f), id) && slices.Contains(strings.Fields(string(f)), id)
}

// FolderRef names the state folder of another node.
type FolderRef struct {
	ID string // one of the folder's FolderIDs

	// These fields are only for display, in logs and in `highlander status`.
	Host string
	Path string `json:",omitempty"`

	// The address and host id that the folder's node had when the reference was made. They show which folders
	// are on the same host. Both are empty if the reference has passed through a node of release 0.4.
	Addr   string `json:",omitempty"`
	HostID string `json:",omitempty"`

	// ListedAt is set only while a restarted cluster waits for this folder. The cluster waits because other
	// folders list this folder in NodeState.Others. ListedAt is the cluster time of the last write to any of
	// those folders. If that time is too old, their lists are outdated, and the cluster stops waiting.
	ListedAt int64 `json:"-"`
}

// String returns HOST:PATH. The path is needed because a host may have several folders.
func (r FolderRef) String() string { return strings.TrimSuffix(r.Host+":"+r.Path, ":") }

// sortedFolders sorts folders in place, and drops duplicate IDs.
func sortedFolders(folders []FolderRef) []FolderRef {
	slices.SortFunc(folders, func(a, b FolderRef) int {
		return cmp.Or(strings.Compare(a.ID, b.ID), strings.Compare(a.Host, b.Host))
	})
	return slices.CompactFunc(folders, func(a, b FolderRef) bool { return a.ID == b.ID })
}
