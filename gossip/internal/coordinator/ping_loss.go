package coordinator

import "time"

// Each ping raises pingLoss.level by lossPerPing, and each answer lowers it by lossPerAnswer. The level
// reaches lossLimit after about 8 s if a link loses half of its packets in each direction, and after 18 s if
// it does so in one direction.
const (
	lossPerPing   = 3
	lossPerAnswer = 4
	lossLimit     = 54
	maxLoss       = lossLimit * 3 / 2

	// someLoss is the level at which a node sets Strain.HasLoss. It is so low that, if all links lose packets at
	// the same rate, they all reach someLoss before any of them reaches lossLimit.
	someLoss = lossLimit / 4
)

// pingLoss estimates whether the link to a peer loses many packets. Time-outs do not show that: a connection
// over such a link mostly stays open, and the peer only looks slow. Counting the answers to pings tells the
// two cases apart, because a peer that is really slow answers all pings in the end.
type pingLoss struct {
	level      int           // grows while the peer answers fewer than three of four pings, and shrinks otherwise
	pingedByAt time.Duration // when the peer's last ping arrived
	isShared   bool          // that ping had Strain.HasLoss set: the peer's own links are lossy too
}

func (l *pingLoss) notePing() { l.level = min(l.level+lossPerPing, maxLoss) }

func (l *pingLoss) noteAnswer() { l.level = max(l.level-lossPerAnswer, 0) }

func (l *pingLoss) notePingedBy(s Strain, now time.Duration) {
	l.pingedByAt, l.isShared = now, s.HasLoss
}

func (l *pingLoss) reset() { l.level = 0 }

// reaches reports whether the link's losses have reached the given level. It returns false if no ping from
// the peer has arrived within the time-out, because the cause is then not packet loss: the peer is frozen or
// cut off, or a firewall passes only TCP.
func (l *pingLoss) reaches(level int, timeout, now time.Duration) bool {
	return l.level >= level && now-l.pingedByAt < timeout
}
