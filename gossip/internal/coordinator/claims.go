package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"highlander"
)

// ownClaims stores this node's claims: the ids that it holds or waits for. These are the authoritative
// claims. The coordinator's list is only a copy, which a new coordinator rebuilds from the claims of all
// nodes.
type ownClaims struct {
	byNumber map[uint64]Claim // by Claim.Number; a claim is deleted when it ends
	last     uint64           // the number of the newest claim; zero before the first claim

	// If a quorum is configured and this node loses it, the node's leases lapse, and their children are told
	// to stop. A lapsed lease expires when its Claim.StopWithin has passed (rule Lapse).
	expiries   map[uint64]time.Duration // when each lapsed lease in byNumber expires, by claim number
	nextExpiry time.Duration            // checkExpiries has nothing new to report before this time

	// A claim that is made while this node is below its quorum is withheld: it is not sent to the coordinator
	// yet. hasWithheld is set when such a claim is added, so that stopWithholding can usually skip its scan.
	hasWithheld bool
}

func newOwnClaims() ownClaims {
	return ownClaims{byNumber: map[uint64]Claim{}, expiries: map[uint64]time.Duration{}}
}

// get returns the claim with the given number, or the zero Claim if that claim has ended.
func (o *ownClaims) get(number uint64) Claim { return o.byNumber[number] }

func (o *ownClaims) has(number uint64) bool {
	_, ok := o.byNumber[number]
	return ok
}

// submitted returns the claims to send to the coordinator, oldest first. It leaves out the claims that are
// withheld until this node reaches its quorum.
func (o *ownClaims) submitted() []Claim {
	claims := slices.SortedFunc(maps.Values(o.byNumber), func(a, b Claim) int { return cmp.Compare(a.Number, b.Number) })
	return slices.DeleteFunc(claims, func(c Claim) bool { return c.withheld })
}

// add assigns the next number to a new claim, stores the claim, and returns it.
func (o *ownClaims) add(c Claim) Claim {
	o.last++
	c.Number = o.last
	o.byNumber[c.Number] = c
	o.hasWithheld = o.hasWithheld || c.withheld
	return c
}

// stopWithholding is called when this node reaches its quorum. It returns the claims that were waiting for
// that, oldest first, and clears their Claim.withheld. The caller sends them to the coordinator.
func (o *ownClaims) stopWithholding() (claims []Claim) {
	if !o.hasWithheld {
		return nil
	}
	o.hasWithheld = false
	for _, number := range slices.Sorted(maps.Keys(o.byNumber)) {
		if c := o.byNumber[number]; c.withheld {
			c.withheld = false
			o.byNumber[number] = c
			claims = append(claims, c)
		}
	}
	return claims
}

// grant stores the token that the coordinator has granted to an existing claim, and returns the claim for
// Ready.Granted.
func (o *ownClaims) grant(decision Claim) Claim {
	c := o.byNumber[decision.Number]
	c.Token, c.Won = decision.Token, decision.Won
	o.byNumber[c.Number] = c

	// These two fields describe the id's earlier leases. Pass them on to the driver, but do not store them.
	c.Condition.Failure = decision.Condition.Failure
	c.WasForgotten = decision.WasForgotten
	return c
}

// release removes an existing claim, and returns it marked as Over, to be sent to the coordinator.
func (o *ownClaims) release(number uint64) Claim {
	hasLapsed := o.hasLapsed(number)
	c := o.remove(number)
	c.Over = true
	if hasLapsed {
		c.Condition.Reason = cmp.Or(c.Condition.Reason, highlander.ReasonNoQuorum)
	}
	return c
}

func (o *ownClaims) remove(number uint64) Claim {
	c := o.byNumber[number]
	delete(o.byNumber, number)
	delete(o.expiries, number)
	return c
}

func (o *ownClaims) setCondition(number uint64, condition highlander.Condition) (changed bool) {
	c, ok := o.byNumber[number]
	if !ok || c.Condition == condition {
		return false
	}
	c.Condition = condition
	o.byNumber[number] = c
	return true
}

func (o *ownClaims) setPinned(number uint64, pinned bool) (changed bool) {
	c, ok := o.byNumber[number]
	if !ok || c.Pinned == pinned {
		return false
	}
	c.Pinned = pinned
	o.byNumber[number] = c
	return true
}

// acceptMove handles the coordinator's request to release an existing lease, and reports whether this node
// accepts the request.
func (o *ownClaims) acceptMove(request Claim) bool {
	c := o.byNumber[request.Number]
	// The rebalancer must not move a pinned lease (see Node.Pin), but this node may have pinned the lease while
	// the request was in flight. Ignore the request. The coordinator cancels the move when it learns of the pin.
	if request.Placed && c.Pinned {
		return false
	}
	c.askedToMove = true
	o.byNumber[c.Number] = c
	return true
}

// lapse records that the lease c lapsed at the given time, because this node lost its quorum. It returns
// false if c is not a lease, or has already lapsed.
//
// The claim is kept until it is released. If the netsplit heals while the child is still stopping, the
// coordinator thus sees that the id is held, and does not grant it to another node.
func (o *ownClaims) lapse(c Claim, since time.Duration) bool {
	if c.Token == 0 || o.hasLapsed(c.Number) {
		return false
	}
	o.expiries[c.Number] = since + c.StopWithin
	o.nextExpiry = min(o.nextExpiry, o.expiries[c.Number])
	return true
}

func (o *ownClaims) hasLapsed(number uint64) bool {
	_, lapsed := o.expiries[number]
	return lapsed
}

// lapseTime returns when a lease has lapsed, or quorumUntil if this node has not noticed a lapse.
func (o *ownClaims) lapseTime(number uint64, quorumUntil time.Duration) time.Duration {
	if expiry, lapsed := o.expiries[number]; lapsed {
		return expiry - o.byNumber[number].StopWithin
	}
	return quorumUntil
}

// hasExpired reports whether a lease has lapsed and the time that its child may take to stop has passed.
func (o *ownClaims) hasExpired(number uint64, now time.Duration) bool {
	expiry, lapsed := o.expiries[number]
	return lapsed && now >= expiry
}

// checkExpiries returns the numbers of all expired leases in ascending order, or nil if no lease has been due to
// expire since the previous call. Every Ready calls it, and all leases of this node lapse at once, so a scan on
// each call would be expensive.
func (o *ownClaims) checkExpiries(now time.Duration) (expired []uint64) {
	if now < o.nextExpiry {
		return nil
	}
	o.nextExpiry = never
	for number, expiry := range o.expiries {
		if now >= expiry {
			expired = append(expired, number)
		} else {
			o.nextExpiry = min(o.nextExpiry, expiry)
		}
	}
	slices.Sort(expired)
	return expired
}
