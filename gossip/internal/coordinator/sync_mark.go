package coordinator

import "slices"

// staleAfter decides which state folders count as up to date: a folder's SyncMark may be at most this much
// older than the newest mark in the cluster. Some difference is normal, because each node writes its mark only
// once per noteTimeEvery, and a power failure can come at any point of that interval.
const staleAfter = int64(2 * noteTimeEvery)

// SyncMark says when a state folder last contained all records of a cluster that was serving loads and saves
// (rule Folder quorum). The mark is not renewed while the node is cut off, waits for other folders, or cannot
// write to its folder. The mark is zero for a folder that is new, has lost a checkpoint, or was last written
// by release 0.4.
type SyncMark struct {
	At          int64 // cluster time
	Checkpoints int   // how many checkpoints the folder contained; a different count at the start voids the mark
	Quorum      int   // the cluster's quorum at that time, or zero: see majorityQuorum
}

// supersedes reports whether s should replace the mark that is on disk. That is the case if s is newer by at
// least noteTimeEvery, or if the two marks differ in Checkpoints or Quorum. A zero mark never replaces the
// mark on disk.
func (s SyncMark) supersedes(written SyncMark) bool {
	isDue := s.At-written.At >= int64(noteTimeEvery)
	return s.At != 0 && (isDue || s.Checkpoints != written.Checkpoints || s.Quorum != written.Quorum)
}

// majorityQuorum returns the configured quorum if any two quorums are sure to share a host, and otherwise
// zero. That requires that all nodes use the same quorum, and that it is a majority of the hosts. Nodes that
// are recently gone count too, because a recent save may have relied on their copies.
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

// anyNodeAt returns a Peer to pass to CountHosts. The Peer's name is its address, so that a restarted node and
// its predecessor count as one host.
func anyNodeAt(addr, hostID string) Peer { return Peer{Name: addr, Addr: addr, HostID: hostID} }
