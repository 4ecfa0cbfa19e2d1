package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"highlander/internal/base/nodename"
)

// After a restart of all nodes, the first one that is back may have an old folder. Whatever a holder
// saves there would win, because its token is higher. So each folder lists the folders that were in
// the cluster with it, and Load and Save wait for those. The node that stopped last lists none,
// so its return ends the wait.

// FolderWait is how long after a node's start Load and Save wait for the folders that it lists.
const FolderWait = 30 * time.Second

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
func (f FolderIDs) Has(id string) bool { return slices.Contains(strings.Fields(string(f)), id) }

// FolderRef names the state folder of another node.
type FolderRef struct {
	ID string // one of its FolderIDs

	// For people.
	Host string
	Path string `json:",omitempty"`

	// ListedAt is, for an awaited folder, when the newest folder that lists it was last written.
	ListedAt int64 `json:"-"`
}

// String returns HOST:PATH. A host may have several folders.
func (r FolderRef) String() string { return strings.TrimSuffix(r.Host+":"+r.Path, ":") }

// resumption is what a cluster waits for before it uses its checkpoints.
type resumption struct {
	awaited  map[string]awaitedFolder // by ID; empty once done
	reported bool                     // in Ready
	done     bool                     // this node, or one that it has heard of, has served a request
}

type awaitedFolder struct {
	FolderRef
	until time.Duration
}

func (n *Node) awaitFolder(ref FolderRef) {
	if n.resumption.done {
		return
	}
	a, ok := n.resumption.awaited[ref.ID]
	if !ok {
		a = awaitedFolder{FolderRef: ref, until: n.now + FolderWait}
	}
	a.ListedAt = max(a.ListedAt, ref.ListedAt)
	n.resumption.awaited[ref.ID] = a
}

// hearResumption takes over what the sender of a message waits for. That it waits for nothing counts
// only when its checkpoints are here.
func (n *Node) hearResumption(m Message, hasUploaded bool) {
	if m.Resumed && hasUploaded {
		n.resume()
	}
	for _, ref := range m.Awaited {
		n.awaitFolder(ref)
	}
}

// reloadOutdated is called before the records of a follower are merged. A folder that returns after
// the wait may have a newer checkpoint than a holder has loaded. That holder is asked to release its
// lease, so that the next one loads the newer checkpoint before any save replaces it.
func (n *Node) reloadOutdated(from *peer, m Message) {
	if isLate := n.resumption.done && from.Folder != "" && !m.Resumed; !isLate {
		return
	}
	for _, r := range m.Records {
		id, _ := parseRecordID(r.ID)
		holder, isNewer := n.holderOf(id), r.Checkpoint.compare(n.table.get(r.ID).Checkpoint) > 0
		if holder != nil && isNewer && r.Checkpoint.Token < holder.Token { // a higher token is from a netsplit
			n.sendClaim(holder.peer, Claim{Number: holder.Number, Move: true})
		}
	}
}

// resume ends the wait for good: the cluster runs, and its checkpoints count.
func (n *Node) resume() {
	n.resumption.done = true
	clear(n.resumption.awaited)
}

// awaitedFolders returns the folders whose time is not up, including those that are back.
func (n *Node) awaitedFolders() (folders []FolderRef) {
	maps.DeleteFunc(n.resumption.awaited, func(_ string, a awaitedFolder) bool { return n.now >= a.until })
	for _, a := range n.resumption.awaited {
		folders = append(folders, a.FolderRef)
	}
	return sortedFolders(folders)
}

// missingFolders returns the awaited folders that no member has, and that may still be newer.
func (n *Node) missingFolders() (missing []FolderRef) {
	var stoppedLastAt int64
	for _, ref := range n.awaitedFolders() {
		i := slices.IndexFunc(n.peers, func(p *peer) bool { return p.presence != gone && p.Folder.Has(ref.ID) })
		if i < 0 {
			missing = append(missing, ref)
		} else {
			stoppedLastAt = max(stoppedLastAt, n.peers[i].stoppedLastAt)
		}
	}
	// The awaited node that stopped last has all that the nodes on an older list had.
	return slices.DeleteFunc(missing, func(ref FolderRef) bool { return ref.ListedAt < stoppedLastAt })
}

// tryToResume reports whether the coordinator may serve requests. All members must have uploaded
// their checkpoints.
func (n *Node) tryToResume() bool {
	if len(n.missingFolders()) == 0 {
		n.resume()
	} else if !n.resumption.reported {
		n.resumption.reported = true
		n.ready.MissingFolders, _ = n.MissingFolders()
	}
	return n.resumption.done
}

// otherFolders returns the folders that may have a checkpoint which this node lacks. A node that has
// left in good order has passed its checkpoints on. One that has died counts until it is forgotten,
// since this node may be about to die of the same cause.
func (n *Node) otherFolders() []FolderRef {
	// A folder that is back is listed under its new ID, as it will forget the old one.
	folders := slices.DeleteFunc(n.awaitedFolders(), func(ref FolderRef) bool {
		return slices.ContainsFunc(n.peers, func(p *peer) bool { return p.Folder.Has(ref.ID) })
	})
	for _, p := range n.peers {
		if p.left {
			folders = slices.DeleteFunc(folders, func(ref FolderRef) bool { return p.Folder.Has(ref.ID) })
		} else if p.Folder != "" {
			folders = append(folders, FolderRef{ID: p.Folder.Current(), Host: nodename.Host(p.Name), Path: p.FolderPath})
		}
	}
	return sortedFolders(slices.DeleteFunc(folders, func(ref FolderRef) bool { return n.self.Folder.Has(ref.ID) }))
}

// sortedFolders sorts folders in place, and drops repetitions.
func sortedFolders(folders []FolderRef) []FolderRef {
	slices.SortFunc(folders, func(a, b FolderRef) int {
		return cmp.Or(strings.Compare(a.ID, b.ID), strings.Compare(a.Host, b.Host))
	})
	return slices.CompactFunc(folders, func(a, b FolderRef) bool { return a.ID == b.ID })
}
