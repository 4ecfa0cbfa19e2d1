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
// After a restart of all nodes, the first node to start may have an outdated state folder. A save based on its
// outdated checkpoint would overwrite newer checkpoints, because the new lease has a higher token. So each
// folder lists the folders of the other members, and Load and Save wait until those folders are back
// (rule Folder wait). A folder is back when a node that uses it is present.
//
// The wait ends early if the folder of the node that stopped last is back. That folder lists no other folders
// (rule Last to stop). The wait also ends early if a quorum of up-to-date folders is back
// (rule Folder quorum).
type resumption struct {
	awaited  map[string]awaitedFolder // by folder ID; empty once done is true
	reported bool                     // tryFinish has already told its caller to report the wait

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
// If the sender has already resumed, this node resumes too, but not before the sender has uploaded its
// checkpoints. The sender could otherwise die with checkpoints that this node still lacks.
func (r *resumption) receive(m Message, senderUploaded bool, now time.Duration) {
	if m.Resumed && senderUploaded {
		r.finish()
	}
	for _, ref := range m.Awaited {
		r.await(ref, now)
	}
}

// tryFinish ends the wait for state folders if no folder is missing. done is true if the wait is over. report
// is true the first time that a folder is found missing, and tells the caller to report the wait to the user.
// Call tryFinish only after all members have uploaded their checkpoints.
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

// isLate reports whether the sender of m has a state folder that came back too late to be waited for. That is
// the case if this node has already resumed and the sender has not. Such a folder may contain newer
// checkpoints than the holders have loaded (rule Late folder).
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

	// Each folder contains a list of the other folders to wait for, and ref.ListedAt is the time of the newest
	// list that names ref. Do not wait for ref if even that list is outdated. A list is outdated in two cases:
	// it is more than staleAfter older than the newest SyncMark of any present node, or it was written before
	// the last node of the cluster stopped.
	awaited = slices.DeleteFunc(awaited, func(ref FolderRef) bool { return ref.ListedAt < max(staleBefore, stoppedLastAt) })
	if hasQuorumOfFolders(m, awaited, staleBefore) {
		return nil
	}
	return withoutFoldersOf(present, awaited)
}

// hasQuorumOfFolders reports whether the folders of the present nodes are sure to contain every confirmed save
// (rule Folder quorum). It requires that a quorum of hosts is back with up-to-date folders, and that the
// remaining awaited folders are on fewer hosts than a quorum. Each save was stored on a quorum of hosts, so at
// least one of its copies is then in an up-to-date folder.
//
// A host can have both an up-to-date folder and another awaited folder. It then appears in both counts.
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
// The folder of a node that has shut down cleanly is left out, because that node has passed its checkpoints
// on. The folder of a node that has died stays in the result for forgetAfter, because the same cause, such as
// a power failure, may be about to stop this node too.
func (r *resumption) otherFolders(m *members, now time.Duration) []FolderRef {
	// Start with the awaited folders that belong to no known node. The loop below adds the folders of the
	// known nodes under their current IDs. Their awaited IDs must be dropped: a folder gets a new ID at each
	// start and eventually forgets the old IDs, so this node would later wait for an ID that no folder has.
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
