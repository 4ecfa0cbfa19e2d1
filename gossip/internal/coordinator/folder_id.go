package coordinator

import (
	"cmp"
	"slices"
	"strings"
)

// FolderIDs identifies a state folder: its last IDs, the newest first, separated by spaces. A folder
// gets a new ID at each start of its node, so a copy differs from its original from then on. Other
// folders list the ID that they have seen, and any folder that has had this ID ends their wait.
type FolderIDs string

// maxFolderIDs is how many IDs a folder remembers. A node that has missed more starts of another
// node does not recognize that node's folder, and may wait in vain.
const maxFolderIDs = 8

// With returns the IDs after a start.
func (f FolderIDs) With(id string) FolderIDs {
	ids := append([]string{id}, strings.Fields(string(f))...)
	return FolderIDs(strings.Join(ids[:min(len(ids), maxFolderIDs)], " "))
}

// Current returns the newest ID.
func (f FolderIDs) Current() string {
	id, _, _ := strings.Cut(string(f), " ")
	return id
}

// Has reports whether the folder has, or has had, an ID.
func (f FolderIDs) Has(id string) bool {
	// Each turn compares all pairs of folders, so the usual answer must not allocate.
	return strings.Contains(string(f), id) && slices.Contains(strings.Fields(string(f)), id)
}

// FolderRef names the state folder of another node.
type FolderRef struct {
	ID string // one of its FolderIDs

	// For people.
	Host string
	Path string `json:",omitempty"`

	// Of its node at that time. Release 0.4 drops them.
	Addr   string `json:",omitempty"`
	HostID string `json:",omitempty"`

	// ListedAt is, for an awaited folder, when the newest folder that lists it was last written.
	ListedAt int64 `json:"-"`
}

// String returns HOST:PATH. A host may have several folders.
func (r FolderRef) String() string { return strings.TrimSuffix(r.Host+":"+r.Path, ":") }

// sortedFolders sorts folders in place, and drops repetitions.
func sortedFolders(folders []FolderRef) []FolderRef {
	slices.SortFunc(folders, func(a, b FolderRef) int {
		return cmp.Or(strings.Compare(a.ID, b.ID), strings.Compare(a.Host, b.Host))
	})
	return slices.CompactFunc(folders, func(a, b FolderRef) bool { return a.ID == b.ID })
}
