package coordinator

import "slices"

// staleAfter is how far the mark of a folder may be behind the newest mark. The nodes of a cluster
// that loses power have renewed their marks up to noteTimeEvery apart.
const staleAfter = int64(2 * noteTimeEvery)

// SyncMark says when a folder last had all records of a cluster that served loads and saves. It stands
// still while the node is cut off, waits for other folders, or cannot write. It is zero in a folder
// that is new, has lost a checkpoint, or was last written by release 0.4.
type SyncMark struct {
	At          int64 // cluster time
	Checkpoints int   // how many the folder had; this reveals a file that was removed or set aside
	Quorum      int   // see majorityQuorum
}

// supersedes reports whether the mark differs enough from a written mark to be written, too.
func (s SyncMark) supersedes(written SyncMark) bool {
	isDue := s.At-written.At >= int64(noteTimeEvery)
	return s.At != 0 && (isDue || s.Checkpoints != written.Checkpoints || s.Quorum != written.Quorum)
}

// majorityQuorum returns the quorum if all nodes agree on it and it is above half of the hosts, and
// otherwise zero. It includes the nodes that have just gone, since a recent save may have counted them.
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

// anyNodeAt returns a Peer for CountHosts, with which a restarted node and its predecessor count once.
func anyNodeAt(addr, hostID string) Peer { return Peer{Name: addr, Addr: addr, HostID: hostID} }
