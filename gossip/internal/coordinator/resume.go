package coordinator

import (
	"maps"
	"slices"
	"time"

	"highlander/internal/base/nodename"
)

// After a restart of all nodes, the first one that is back may have an old folder. Whatever a holder
// saves there would win, because its token is higher. So each folder lists the folders that were in
// the cluster with it, and Load and Save wait for those. The node that stopped last lists none,
// so its return ends the wait.

// FolderWait is how long after a node's start Load and Save wait for the folders that it lists.
const FolderWait = 30 * time.Second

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
		a = awaitedFolder{FolderRef: ref, until: n.clock.now + FolderWait}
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

// resume ends the wait for good: the cluster runs, and its checkpoints count.
func (n *Node) resume() {
	n.resumption.done = true
	clear(n.resumption.awaited)
}

// awaitedFolders returns the folders whose time is not up, including those that are back.
func (n *Node) awaitedFolders() (folders []FolderRef) {
	maps.DeleteFunc(n.resumption.awaited, func(_ string, a awaitedFolder) bool { return n.clock.now >= a.until })
	for _, a := range n.resumption.awaited {
		folders = append(folders, a.FolderRef)
	}
	return sortedFolders(folders)
}

// missingFolders returns the awaited folders that no member has, and that may still be newer.
func (n *Node) missingFolders() (missing []FolderRef) {
	var stoppedLastAt int64
	for _, ref := range n.awaitedFolders() {
		i := slices.IndexFunc(n.members.peers, func(p *peer) bool { return p.presence != gone && p.Folder.Has(ref.ID) })
		if i < 0 {
			missing = append(missing, ref)
		} else {
			stoppedLastAt = max(stoppedLastAt, n.members.peers[i].follower.stoppedLastAt)
		}
	}
	// The awaited node that stopped last has all that the nodes on an older list had.
	return slices.DeleteFunc(missing, func(ref FolderRef) bool { return ref.ListedAt < stoppedLastAt })
}

// otherFolders returns the folders that may have a checkpoint which this node lacks. A node that has
// left in good order has passed its checkpoints on. One that has died counts until it is forgotten,
// since this node may be about to die of the same cause.
func (n *Node) otherFolders() []FolderRef {
	// A folder that is back is listed under its new ID, as it will forget the old one.
	folders := slices.DeleteFunc(n.awaitedFolders(), func(ref FolderRef) bool {
		return slices.ContainsFunc(n.members.peers, func(p *peer) bool { return p.Folder.Has(ref.ID) })
	})
	for _, p := range n.members.peers {
		if p.left {
			folders = slices.DeleteFunc(folders, func(ref FolderRef) bool { return p.Folder.Has(ref.ID) })
		} else if p.Folder != "" {
			folders = append(folders, FolderRef{ID: p.Folder.Current(), Host: nodename.Host(p.Name), Path: p.FolderPath})
		}
	}
	return sortedFolders(slices.DeleteFunc(folders, func(ref FolderRef) bool { return n.members.self.Folder.Has(ref.ID) }))
}
