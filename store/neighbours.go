package store

import (
	"cmp"
	"context"
	"errors"
	"time"

	"highlander/internal/hooks"
	"highlander/internal/sys/lifefile"
	"highlander/store/internal/leasing"
)

// neighbours is a node's part in the proof of death among the processes of one host: see package
// lifefile.
type neighbours struct {
	off     bool // the node runs in virtual time, which stands still while a goroutine waits for a file
	mortal  bool // the death of this process frees the node's leases
	started bool // the node has joined the cluster

	// waits has the peers on this host. The value ends the wait for a node's death.
	waits map[string]context.CancelFunc
}

// createLifeFile creates the node's life file, the first time that it is called.
func (c *Cluster) createLifeFile() {
	n := &c.neighbours
	if n.off || n.started {
		return
	}
	n.started = true
	c.running.Go(lifefile.Sweep)
	if !n.mortal {
		return
	}

	if _, err := lifefile.Create(c.config.Name); err != nil && !errors.Is(err, errors.ErrUnsupported) {
		c.log.Info("this node has no life file, so its host cannot prove its death", "error", err)
	}
}

// closeLifeFile closes the node's life file, which the highlander command may have created. If the
// server has not confirmed the end of the session, the file stays as a proof for the next process.
func (c *Cluster) closeLifeFile(sessionEnded bool) {
	switch own := lifefile.Of(c.config.Name); {
	case sessionEnded:
		own.Close()
	case hooks.NodeOf(c).MustExit.Load(): // a child is still running, so only the exit of the process may close the file
	default:
		own.Leave(c.stoppedAt())
	}
}

// stoppedAt returns when the last child with an unconfirmed release has returned, or the present time
// if there is none. The goroutine of loop must have ended.
func (c *Cluster) stoppedAt() time.Time {
	var last time.Time
	for _, l := range c.leases {
		if l.hasBegun() && l.returnedAt.IsZero() {
			return time.Now()
		}
		if l.returnedAt.After(last) {
			last = l.returnedAt
		}
	}
	return cmp.Or(last, time.Now())
}

// watchNeighbours waits for the death of each node on this host, for as long as it is a peer.
func (c *Cluster) watchNeighbours() {
	n := &c.neighbours
	if !n.started {
		return
	}

	for node, isPeer := range c.node.TakePeerChanges() {
		switch stop := n.waits[node]; {
		case isPeer:
			if stop = c.watchNeighbour(node); stop != nil {
				n.waits[node] = stop
			}
		case stop != nil:
			stop()
			delete(n.waits, node)
			if c.node.HasEnded(node) { // if the server has lost the session, a roll call may need the proof
				c.running.Go(func() { lifefile.Discard(node) })
			}
		}
	}
}

// watchNeighbour returns nil if a node is no neighbour, and otherwise a function that ends the wait.
func (c *Cluster) watchNeighbour(node string) context.CancelFunc {
	neighbour := lifefile.Find(node)
	if neighbour == nil {
		return nil
	}

	ctx, cancel := context.WithCancel(c.ctx)
	c.running.Go(func() {
		switch err := neighbour.AwaitDeath(ctx); {
		case err == nil:
			death := leasing.Death{At: neighbour.EndedAt(), Closed: neighbour.HasStopped()}
			c.post(ctx, func() { c.node.HandleNodeDeath(node, c.witnessesAhead(node), death) })
		case errors.Is(err, lifefile.ErrCommands):
			c.log.Warn("a node on this host was killed with its guard; end what its command has forked, or that runs beside the next holder", "peer", node)
		case ctx.Err() == nil:
			c.log.Debug("the death of a process cannot be proved", "process", node, "error", err)
		}
	})
	return cancel
}

// witnessesAhead returns how many neighbours may report the death of a node before this one does.
func (c *Cluster) witnessesAhead(dead string) (ahead int) {
	for node := range c.neighbours.waits {
		if node != dead && node < c.config.Name {
			ahead++
		}
	}
	return ahead
}
