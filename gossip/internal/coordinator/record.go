package coordinator

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"highlander"
)

// Record is what the cluster remembers of an id beyond its claims. Every node has a copy, and
// copies may be merged in any order. Its slices are shared, and never modified. State folders keep
// it as JSON, so the names of its fields, and of those within them, must not change.
type Record struct {
	ID          string
	Last        LastLease
	Ends        []End // the newest first, at most highlander.MaxHistory
	ForgottenAt int64 // Last and Ends up to this time are dropped
	Checkpoint  Checkpoint
}

// LastLease is the newest lease of an id. It may have ended.
type LastLease struct {
	Node      string
	Won       int64
	Condition highlander.Condition
	Stamp     int64 // when the coordinator noted it; the later one wins
	Survived  int64 // the lease has outlasted an End of this time, which was guessed in a netsplit

	StopWithin time.Duration // of its claim; zero if a node of release 0.3 or earlier has passed it on
}

// End is the end of the lease that Node won at the time Won.
type End struct {
	Node    string
	Won     int64
	Time    int64
	Reason  highlander.Reason
	Guessed bool // the holder has not reported it

	OverlapSince int64 // from then to Time, another node ran the id, too; zero if none did

	Token uint64 `json:",omitempty"` // of a released lease; zero if a node of release 0.5 or earlier has passed it on
}

// Checkpoint is saved data. The one with the higher Token wins, then the one with the higher Seq.
type Checkpoint struct {
	Token uint64 // of the lease that saved it; zero if there is no checkpoint
	Seq   uint64 // of the Request
	Data  []byte
}

func (c Checkpoint) compare(other Checkpoint) int {
	return cmp.Or(cmp.Compare(c.Token, other.Token), cmp.Compare(c.Seq, other.Seq))
}

func (l LastLease) compare(other LastLease) int {
	return cmp.Or(cmp.Compare(l.Stamp, other.Stamp), strings.Compare(l.Node, other.Node))
}

func (e End) isOf(node string, won int64) bool { return e.Node == node && e.Won == won }

// supersedes reports whether e is a better account of a lease's end than other.
func (e End) supersedes(other End) bool {
	if e.Guessed != other.Guessed {
		return other.Guessed
	}
	return cmp.Or(
		cmp.Compare(e.Time, other.Time), cmp.Compare(e.Reason, other.Reason),
		cmp.Compare(e.OverlapSince, other.OverlapSince), cmp.Compare(e.Token, other.Token),
	) > 0
}

// merge returns the record that has the newer parts of both.
func (r Record) merge(other Record) Record {
	r.ForgottenAt = max(r.ForgottenAt, other.ForgottenAt)
	if other.Last.compare(r.Last) > 0 {
		r.Last = other.Last
	}
	if r.Last.Stamp <= r.ForgottenAt {
		r.Last = LastLease{}
	}
	if other.Checkpoint.compare(r.Checkpoint) > 0 {
		r.Checkpoint = other.Checkpoint
	}
	if len(other.Ends) > 0 || other.ForgottenAt != 0 {
		r.Ends = mergeEnds(r.Ends, other.Ends, r.ForgottenAt)
	}
	return r
}

func mergeEnds(own, others []End, forgottenAt int64) []End {
	ends := append(make([]End, 0, len(own)+1), own...)
	for _, end := range others {
		i := slices.IndexFunc(ends, func(e End) bool { return e.isOf(end.Node, end.Won) })
		if i < 0 {
			ends = append(ends, end)
		} else if end.supersedes(ends[i]) {
			ends[i] = end
		}
	}

	ends = slices.DeleteFunc(ends, func(e End) bool { return e.Time <= forgottenAt })
	slices.SortFunc(ends, func(a, b End) int {
		return cmp.Or(cmp.Compare(b.Time, a.Time), cmp.Compare(b.Won, a.Won), strings.Compare(a.Node, b.Node))
	})
	return ends[:min(len(ends), highlander.MaxHistory)]
}

func (r Record) equal(other Record) bool {
	return r.Last == other.Last && r.ForgottenAt == other.ForgottenAt &&
		r.Checkpoint.compare(other.Checkpoint) == 0 && slices.Equal(r.Ends, other.Ends)
}

// isOpen reports whether the record shows a lease that has not ended.
func (r Record) isOpen() bool {
	return r.Last.Node != "" && !slices.ContainsFunc(r.Ends, func(e End) bool {
		return e.isOf(r.Last.Node, r.Last.Won) && (!e.Guessed || e.Time > r.Last.Survived)
	})
}

// isForgotten reports whether the id was forgotten, and has had no lease since.
func (r Record) isForgotten() bool { return r.ForgottenAt != 0 && r.changedAt() == r.ForgottenAt }

// changedAt returns the time of the last change of holder or condition, or of Forget.
func (r Record) changedAt() int64 {
	at := max(r.Last.Stamp, r.ForgottenAt)
	if len(r.Ends) > 0 {
		at = max(at, r.Ends[0].Time)
	}
	return at
}

// weight is the cost of sending the record, in units of about 256 bytes.
func (r Record) weight() int { return 1 + len(r.Checkpoint.Data)/256 }

// isUnreleasedBy reports whether node has had a lease whose end it has not reported. That need not be the
// last lease: a frozen holder can return with an older one.
func (r Record) isUnreleasedBy(node string) bool {
	isGuessed := func(e End) bool { return e.Node == node && e.Guessed }
	isOfLast := func(e End) bool { return e.isOf(node, r.Last.Won) }
	return slices.ContainsFunc(r.Ends, isGuessed) || (r.Last.Node == node && !slices.ContainsFunc(r.Ends, isOfLast))
}

func (e End) public() highlander.LeaseEnd {
	end := highlander.LeaseEnd{Time: time.Unix(0, e.Time), Node: e.Node, Reason: e.Reason}
	if e.OverlapSince != 0 {
		end.OverlapSince = time.Unix(0, e.OverlapSince)
	}
	return end
}
