package cron

import (
	"context"
	"time"

	"highlander"
	"highlander/internal/retry"
)

const (
	// deliveries is how often a report is sent. Messages may be lost, and repeating one does no harm.
	deliveries = 3

	deliveryInterval = time.Second
	holderInterval   = 100 * time.Millisecond // the first pause while there is no new holder
)

// parcel has the reports that a holder could not save.
type parcel struct {
	token   uint64 // of its lease
	reports []report
}

// courier takes the reports of this node's last holder to the next one, on whichever node that is.
type courier struct {
	cluster highlander.Cluster
	id      string
	parcels chan parcel // has room for the newest
}

func newCourier(c highlander.Cluster, id string) *courier {
	return &courier{cluster: c, id: id, parcels: make(chan parcel, 1)}
}

// replace gives the courier a parcel in place of the last one. It does not block. Only the
// holder calls it, and there is one at a time.
func (c *courier) replace(p parcel) {
	select {
	case <-c.parcels:
	default:
	}
	c.parcels <- p
}

// run delivers parcels until ctx ends, or until served is closed and the last one is delivered.
func (c *courier) run(ctx context.Context, served <-chan struct{}) {
	sender, ok := c.cluster.(highlander.MessageSender)
	if !ok {
		return
	}

	var (
		current parcel
		left    int
		next    <-chan time.Time
		pauses  = retry.Backoff{First: holderInterval, Max: deliveryInterval}
	)
	for served != nil || next != nil || len(c.parcels) > 0 {
		select {
		case <-ctx.Done():
			return
		case <-served:
			served = nil
			continue
		case current = <-c.parcels:
			left = deliveries
			pauses.Reset()
		case <-next:
		}

		switch {
		case len(current.reports) == 0 || left == 0:
			next = nil
		case c.deliver(ctx, sender, current):
			left--
			next = time.After(deliveryInterval)
		default:
			next = time.After(pauses.Next())
		}
	}
}

// deliver sends the reports, and reports whether the id has a later holder that they were sent to.
func (c *courier) deliver(ctx context.Context, sender highlander.MessageSender, p parcel) bool {
	ctx, cancel := context.WithTimeout(ctx, reportWait/2)
	defer cancel()
	if holder, err := c.cluster.Lookup(ctx, c.id); err != nil || holder.Token <= p.token {
		return false
	}

	for _, r := range p.reports {
		if sender.Send(ctx, c.id, r.String()) != nil {
			return false
		}
	}
	return true
}
