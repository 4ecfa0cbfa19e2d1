package coordinator

import "slices"

// staleAfter is how far a folder's SyncMark may lag behind the newest mark while the folder still counts as
// up to date. Some lag is normal: when a cluster loses power, its nodes last wrote their marks up to
// noteTimeEvery apart.
const staleAfter = int64(2 * noteTimeEvery)

// SyncMark says when a state folder last contained all records of a cluster that was serving loads and saves
// (rule Folder quorum). The mark is not renewed while the node is cut off, waits for other folders, or cannot
// write. It is zero for a folder that is new, has lost a checkpoint, or was last written by release 0.4.
type SyncMark struct {
	At          int64 // cluster time
	Checkpoints int   // how many checkpoints the folder contained; reveals a file that was since removed or set aside
	Quorum      int   // the result of majorityQuorum at that time
}

// supersedes reports whether s should replace the mark that is on disk, because noteTimeEvery has passed or
// another field has changed. A zero mark never does.
func (s SyncMark) supersedes(written SyncMark) bool {
	isDue := s.At-written.At >= int64(noteTimeEvery)
	return s.At != 0 && (isDue || s.Checkpoints != written.Checkpoints || s.Quorum != written.Quorum)
}

// majorityQuorum returns the configured quorum if all nodes use the same value and it is a majority of the
// hosts. Otherwise it returns zero. Nodes that are gone but not yet forgotten are included, because a recent
// save may have counted their copies.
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

// anyNodeAt returns a Peer for CountHosts that is named after its address, so that a restarted node and its
// predecessor count as one host.
func anyNodeAt(addr, hostID string) Peer { return Peer{Name: addr, Addr: addr, HostID: hostID} }
