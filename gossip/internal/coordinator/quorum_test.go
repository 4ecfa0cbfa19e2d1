package coordinator

import (
	"fmt"
	"testing"
	"time"
)

func TestQuorumLastsFromTheOldestAnswerThatItNeeds(t *testing.T) {
	m := newMembers(Peer{Name: "self"}, 0)
	for i, at := range []time.Duration{2 * sec, 3 * sec, sec} {
		m.markListed(Peer{Name: fmt.Sprint(i), Addr: fmt.Sprint(i)}, 0).contact.noteAnswer(at, 3*sec)
	}

	for size, answeredAt := range map[int]time.Duration{2: 3 * sec, 3: 2 * sec, 4: sec} {
		q := newQuorum(size, PeerTimeout)
		q.count(&m, 3*sec)
		end := answeredAt + PeerTimeout
		if q.endPeriod(end-ms) || !q.sustainsLeases() {
			t.Errorf("quorum %d: the leases lapse before %v", size, end)
		}
		if !q.endPeriod(end) || q.sustainsLeases() {
			t.Errorf("quorum %d: the leases do not lapse at %v", size, end)
		}
	}
}
