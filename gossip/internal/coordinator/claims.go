package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"highlander"
)

// ownClaims has the claims of this node. They are the original, of which the coordinator's list has
// a copy: a new coordinator rebuilds its list from them.
type ownClaims struct {
	byNumber map[uint64]Claim // none of them is Over
	last     uint64           // the number of the newest claim; zero if there has been none

	// With a quorum.
	expiries    map[uint64]time.Duration // when each lapsed lease expires; its number is also in byNumber
	nextExpiry  time.Duration            // until then, no further lease expires
	hasWithheld bool                     // false if no claim is withheld
}

func newOwnClaims() ownClaims {
	return ownClaims{byNumber: map[uint64]Claim{}, expiries: map[uint64]time.Duration{}}
}

// get returns a claim, or the zero Claim if it is over.
func (o *ownClaims) get(number uint64) Claim { return o.byNumber[number] }

func (o *ownClaims) has(number uint64) bool {
	_, ok := o.byNumber[number]
	return ok
}

// submitted returns the claims that the coordinator has to know, the oldest first.
func (o *ownClaims) submitted() []Claim {
	claims := slices.SortedFunc(maps.Values(o.byNumber), func(a, b Claim) int { return cmp.Compare(a.Number, b.Number) })
	return slices.DeleteFunc(claims, func(c Claim) bool { return c.withheld })
}

// add stores a new claim, and returns it with its number.
func (o *ownClaims) add(c Claim) Claim {
	o.last++
	c.Number = o.last
	o.byNumber[c.Number] = c
	o.hasWithheld = o.hasWithheld || c.withheld
	return c
}

// stopWithholding returns the claims that were withheld until now, the oldest first.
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

// grant gives an existing claim the token in a decision of the coordinator. The returned claim also
// has what the lease inherits from the id's history, which is not stored.
func (o *ownClaims) grant(decision Claim) Claim {
	c := o.byNumber[decision.Number]
	c.Token, c.Won = decision.Token, decision.Won
	o.byNumber[c.Number] = c

	c.Condition.Failure = decision.Condition.Failure
	c.WasForgotten = decision.WasForgotten
	return c
}

// release removes an existing claim, and returns what to tell the coordinator.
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

// acceptMove reports whether an existing lease follows the coordinator's request to release it.
//
// Placement does not ask for a pinned lease, but its request may cross the pin. The holder then
// ignores the request, and the coordinator withdraws it when the pin arrives.
func (o *ownClaims) acceptMove(request Claim) bool {
	c := o.byNumber[request.Number]
	if request.Placed && c.Pinned {
		return false
	}
	c.askedToMove = true
	o.byNumber[c.Number] = c
	return true
}

// lapse marks a lease as lapsed since a time. It returns false if c is no lease or has already
// lapsed. The claim stays until it is released, so that no node takes over early if the netsplit
// heals while the child is stopping.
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

// hasExpired reports whether a lease has lapsed, and its child's time to stop is over.
func (o *ownClaims) hasExpired(number uint64, now time.Duration) bool {
	expiry, lapsed := o.expiries[number]
	return lapsed && now >= expiry
}

// checkExpiries returns the numbers of the expired leases in ascending order, if any has expired
// since the last call. All leases lapse together, so it must not scan them in every turn.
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
