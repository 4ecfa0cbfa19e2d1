package coordinator

import "slices"

// staleAfter is how far a state folder's SyncMark may lag behind the newest mark in the cluster before the folder
// counts as out of date. Some lag is normal: each node renews its mark only once per noteTimeEvery, and the nodes
// do so at different moments.
const staleAfter = int64(2 * noteTimeEvery)

// SyncMark is a timestamp in a state folder. It says when the folder last contained all records of a cluster
// that was serving loads and saves. After a restart of all nodes, the marks show which folders are up to date
// (rule Folder quorum).
//
// A node stops renewing its mark while it is cut off, waits for other folders, or cannot write to its folder.
// The mark is zero if the folder is new, has lost a checkpoint, or was last written by release 0.4, which does
// not write marks.
type SyncMark struct {
	At int64 // cluster time

	// Checkpoints is the number of checkpoints in the folder at that time. If Node.Restore finds a different
	// number, the folder has changed since, and the mark is discarded.
	Checkpoints int

	// Quorum is the configured quorum at that time. It is zero unless all nodes used the same quorum, and that
	// quorum was a majority of the hosts.
	Quorum int
}

// supersedes reports whether s should replace the mark that is on disk. A change of Checkpoints or Quorum is
// written at once. A newer time alone is written only once per noteTimeEvery, to limit disk writes. A zero mark
// never replaces the mark on disk.
func (s SyncMark) supersedes(written SyncMark) bool {
	isDue := s.At-written.At >= int64(noteTimeEvery)
	return s.At != 0 && (isDue || s.Checkpoints != written.Checkpoints || s.Quorum != written.Quorum)
}

// majorityQuorum returns the configured quorum if any two quorums are sure to share a host, and otherwise
// zero. They share a host if all nodes use the same quorum, and that quorum is a majority of the hosts. The
// count of hosts includes the nodes that have recently ended or timed out, because a recent save may have
// relied on their copies.
func majorityQuorum(m *members) int {
	size := m.self.Quorum
	if size < 2 || slices.ContainsFunc(m.peers, func(p *peer) bool { return p.Quorum != size }) {
		return 0
	}
	nodes := make([]Peer, len(m.peers))
	for i, p := range m.peers {
		nodes[i] = anyNodeAt(p.Addr, p.HostID)
	}
	if CountHosts(nodes) >= 2*size {
		return 0
	}
	return size
}

// anyNodeAt returns a Peer that stands for whichever node listens at addr, to be passed to CountHosts. CountHosts
// tells nodes apart by name, so the address also serves as the name.
func anyNodeAt(addr, hostID string) Peer { return Peer{Name: addr, Addr: addr, HostID: hostID} }
