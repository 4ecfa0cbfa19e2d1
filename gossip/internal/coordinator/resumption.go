package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"highlander/internal/base/nodename"
)

// FolderWait is the longest time that Load and Save wait for another node's state folder after a restart. That
// folder may contain newer checkpoints than the folders of the present nodes.
const FolderWait = 30 * time.Second

// resumption decides when a restarted cluster may resume serving loads and saves.
//
// After a restart of all nodes, the first node to start may have an outdated state folder. A holder could load
// an outdated checkpoint from it, and save a result based on that checkpoint. The new lease has the highest
// token, so that save would replace the newer checkpoints in the other folders. To prevent this, each folder
// lists the folders of the other members, and Load and Save wait until those folders are back
// (rule Folder wait). A folder is back when a node that uses it is present.
//
// The wait ends early if an awaited folder comes back and lists no other folders. Its node was the last to stop,
// and so had all checkpoints (rule Last to stop). The wait also ends early if a quorum of up-to-date folders is
// back (rule Folder quorum).
type resumption struct {
	awaited  map[string]awaitedFolder // by folder ID; empty once done is true
	reported bool                     // the user has been told about the wait; see tryFinish

	// done is true once this node has resumed: it has begun to serve loads and saves, or has received the
	// checkpoints of a node that has resumed. It is never reset.
	done bool
}

type awaitedFolder struct {
	FolderRef
	until time.Duration
}

func newResumption() resumption { return resumption{awaited: map[string]awaitedFolder{}} }

// await starts the wait for a folder. A wait that has already started is not extended.
func (r *resumption) await(ref FolderRef, now time.Duration) {
	if r.done {
		return
	}
	a, ok := r.awaited[ref.ID]
	if !ok {
		a = awaitedFolder{FolderRef: ref, until: now + FolderWait}
	}
	a.ListedAt = max(a.ListedAt, ref.ListedAt)
	r.awaited[ref.ID] = a
}

// receive handles what the message m says about its sender's wait for state folders. This node also waits for
// every folder that the sender waits for.
//
// If the sender has already resumed, its checkpoints are up to date, so this node resumes once the sender has
// uploaded them. Resuming earlier would be unsafe: if the sender died during the upload, this node could serve
// outdated checkpoints.
func (r *resumption) receive(m Message, senderUploaded bool, now time.Duration) {
	if m.Resumed && senderUploaded {
		r.finish()
	}
	for _, ref := range m.Awaited {
		r.await(ref, now)
	}
}

// tryFinish ends the wait for state folders if no folder is missing, and returns whether the wait is over. The
// second result asks the caller to tell the user about the wait, and is true at most once. Call tryFinish only
// after all members have uploaded their checkpoints.
func (r *resumption) tryFinish(m *members, now time.Duration) (done, report bool) {
	if len(r.missing(m, now)) == 0 {
		r.finish()
		return true, false
	}
	report = !r.reported
	r.reported = true
	return false, report
}

func (r *resumption) finish() {
	r.done = true
	clear(r.awaited)
}

// isLate reports whether the sender of m has a state folder that came back after the wait had ended: this node
// has already resumed, and the sender has not. Holders may by now have loaded older checkpoints than those in
// the sender's folder (rule Late folder).
func (r *resumption) isLate(from *peer, m Message) bool {
	return r.done && from.Folder != "" && !m.Resumed
}

// pending returns the awaited folders, after dropping those for which FolderWait has passed. Unlike
// resumption.missing, it includes the folders that are already back.
func (r *resumption) pending(now time.Duration) (folders []FolderRef) {
	maps.DeleteFunc(r.awaited, func(_ string, a awaitedFolder) bool { return now >= a.until })
	for _, a := range r.awaited {
		folders = append(folders, a.FolderRef)
	}
	return sortedFolders(folders)
}

// missing returns the folders that Load and Save must still wait for. Their nodes are absent, and they may
// contain newer checkpoints than the folders of the present nodes.
func (r *resumption) missing(m *members, now time.Duration) []FolderRef {
	awaited := r.pending(now)
	if len(awaited) == 0 {
		return nil
	}

	present := slices.Concat(m.hosts()...)
	var syncedAt, stoppedLastAt int64
	for _, p := range present {
		syncedAt = max(syncedAt, p.follower.synced.At)
		if slices.ContainsFunc(awaited, func(ref FolderRef) bool { return p.Folder.Has(ref.ID) }) {
			stoppedLastAt = max(stoppedLastAt, p.follower.stoppedLastAt)
		}
	}
	staleBefore := syncedAt - staleAfter

	// A folder is awaited because another folder lists it. An outdated list may name retired hosts, so drop the
	// folders that appear only on outdated lists. A list is outdated if the cluster kept running after the list
	// was written. Either of two facts shows that: a present node has a SyncMark that is more than staleAfter
	// newer than the list, or the node that stopped last wrote to its folder after the list was written.
	awaited = slices.DeleteFunc(awaited, func(ref FolderRef) bool { return ref.ListedAt < max(staleBefore, stoppedLastAt) })
	if hasQuorumOfFolders(m, awaited, staleBefore) {
		return nil
	}
	return withoutFoldersOf(present, awaited)
}

// hasQuorumOfFolders reports whether the folders of the present nodes are sure to contain every confirmed save
// (rule Folder quorum). It requires that a quorum of hosts is back with up-to-date folders, and that the other
// awaited folders are on fewer hosts than a quorum. Each save was stored on a quorum of hosts, so those other
// folders cannot contain all of its copies. At least one copy is therefore in an up-to-date folder.
//
// A host with several folders counts as back if any of them is up to date. It also counts as lacking if another
// of them is awaited and is absent or out of date.
func hasQuorumOfFolders(m *members, awaited []FolderRef, staleBefore int64) bool {
	size := m.self.Quorum
	if size < 2 {
		return false
	}

	var upToDate []*peer
	var back, lacking []Peer
	for _, p := range slices.Concat(m.hosts()...) {
		if mark := p.follower.synced; mark.Quorum == size && mark.At >= staleBefore {
			upToDate, back = append(upToDate, p), append(back, p.Peer)
		}
	}
	for _, ref := range withoutFoldersOf(upToDate, awaited) {
		lacking = append(lacking, anyNodeAt(cmp.Or(ref.Addr, ref.ID), ref.HostID))
	}
	return CountHosts(back) >= size && CountHosts(lacking) < size
}

// withoutFoldersOf returns the given folders, except those that belong to one of the peers.
func withoutFoldersOf(peers []*peer, folders []FolderRef) []FolderRef {
	return slices.DeleteFunc(slices.Clone(folders), func(ref FolderRef) bool {
		return slices.ContainsFunc(peers, func(p *peer) bool { return p.Folder.Has(ref.ID) })
	})
}

// describeMissing returns the sorted names of the missing folders, and the time by which this node will have
// given up waiting for all of them.
func (r *resumption) describeMissing(m *members, now time.Duration) (names []string, until time.Duration) {
	until = longAgo
	for _, ref := range r.missing(m, now) {
		names = append(names, ref.String())
		until = max(until, r.awaited[ref.ID].until)
	}
	slices.Sort(names)
	return slices.Compact(names), until
}

// otherFolders returns the value for NodeState.Others: the folders that this node must wait for after its next
// start, because they may contain a checkpoint that this node lacks (rule Folder list).
//
// The folder of a node that has shut down cleanly is left out, because that node has passed its checkpoints on.
// The folder of a node that has died is listed until members.expire removes the node, after forgetAfter. In a
// power failure, the nodes die moments apart. If the last of them dropped the others' folders at once, it would
// wrongly conclude after the restart that its own folder is the newest.
func (r *resumption) otherFolders(m *members, now time.Duration) []FolderRef {
	// Keep the awaited folders, except those of known nodes, which the loop below adds under their current IDs.
	// An awaited ID may be one of a folder's older IDs, which the folder eventually forgets. If that ID stayed
	// on the list, this node would one day wait for an ID that no folder has.
	folders := withoutFoldersOf(m.peers, r.pending(now))
	for _, p := range m.peers {
		if p.left {
			folders = slices.DeleteFunc(folders, func(ref FolderRef) bool { return p.Folder.Has(ref.ID) })
		} else if p.Folder != "" {
			folders = append(folders, FolderRef{ID: p.Folder.Current(), Host: nodename.Host(p.Name), Path: p.FolderPath, Addr: p.Addr, HostID: p.HostID})
		}
	}
	return sortedFolders(slices.DeleteFunc(folders, func(ref FolderRef) bool { return m.self.Folder.Has(ref.ID) }))
}
