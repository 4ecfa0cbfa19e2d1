package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"highlander/internal/base/nodename"
)

// FolderWait is how long after a node's start Load and Save wait for the folders that it lists.
const FolderWait = 30 * time.Second

// resumption decides when a restarted cluster may use its checkpoints.
//
// After a restart of all nodes, the first node to return may have an old folder. A save on top of
// its old checkpoint would win over newer checkpoints, because its token is higher. So each folder
// lists the folders that were in the cluster with it, and Load and Save wait for those. The node that
// stopped last lists none, so its return ends the wait. So does a quorum of up-to-date folders.
type resumption struct {
	awaited  map[string]awaitedFolder // by ID; empty once done
	reported bool                     // the wait has been in a Ready
	done     bool                     // this node, or a node whose checkpoints it has, has served a request; never reset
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

// receive adopts the waits of the sender of a message. A sender that has resumed ends the wait only
// after it has uploaded its checkpoints, because it may die before that.
func (r *resumption) receive(m Message, senderUploaded bool, now time.Duration) {
	if m.Resumed && senderUploaded {
		r.finish()
	}
	for _, ref := range m.Awaited {
		r.await(ref, now)
	}
}

// tryFinish ends the wait if no folder is missing. report is true the first time that one is missing.
// All members must have uploaded their checkpoints.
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

// isLate reports whether a message is from a node whose folder has returned after the wait.
func (r *resumption) isLate(from *peer, m Message) bool {
	return r.done && from.Folder != "" && !m.Resumed
}

// pending drops the waits that have timed out. It returns the other awaited folders, including those
// that have returned.
func (r *resumption) pending(now time.Duration) (folders []FolderRef) {
	maps.DeleteFunc(r.awaited, func(_ string, a awaitedFolder) bool { return now >= a.until })
	for _, a := range r.awaited {
		folders = append(folders, a.FolderRef)
	}
	return sortedFolders(folders)
}

// missing returns the awaited folders that no member has, and that may have newer checkpoints.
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

	// A list adds nothing if a folder is back that was up to date later, or whose node stopped last.
	awaited = slices.DeleteFunc(awaited, func(ref FolderRef) bool { return ref.ListedAt < max(staleBefore, stoppedLastAt) })
	if hasQuorumOfFolders(m, awaited, staleBefore) {
		return nil
	}
	return withoutFoldersOf(present, awaited)
}

// hasQuorumOfFolders reports whether the folders that are back must have every confirmed save. Each
// save was on a quorum of hosts. So a quorum of hosts must have an up-to-date folder, and the hosts of
// all other awaited folders must be too few for a quorum. A host with several folders may be among both.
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

// withoutFoldersOf returns the folders that none of the peers has.
func withoutFoldersOf(peers []*peer, folders []FolderRef) []FolderRef {
	return slices.DeleteFunc(slices.Clone(folders), func(ref FolderRef) bool {
		return slices.ContainsFunc(peers, func(p *peer) bool { return p.Folder.Has(ref.ID) })
	})
}

// describeMissing returns the sorted names of the missing folders, and when the last wait times out.
func (r *resumption) describeMissing(m *members, now time.Duration) (names []string, until time.Duration) {
	until = longAgo
	for _, ref := range r.missing(m, now) {
		names = append(names, ref.String())
		until = max(until, r.awaited[ref.ID].until)
	}
	slices.Sort(names)
	return slices.Compact(names), until
}

// otherFolders returns the folders to wait for after the next start, because they may have a
// checkpoint that this node lacks. A node that has shut down cleanly has passed its checkpoints on.
// A node that has died counts until it is forgotten, since this node may be about to die of the
// same cause.
func (r *resumption) otherFolders(m *members, now time.Duration) []FolderRef {
	// A folder that is back is listed under its new ID, as it will forget the old one.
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
