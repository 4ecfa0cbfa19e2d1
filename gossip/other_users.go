package gossip

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"highlander"
	"highlander/internal/base/retry"
	"highlander/internal/hooks"
	"highlander/internal/sys/sockowner"
)

// Each user of a host has a private cluster, but an id must not run in two of them, as with and without
// sudo. So a node asks the other users' nodes whether they hold the id, before its claim and again after the
// grant. Of two nodes that are granted the id together, at least one sees the other, and releases it unused.
//
// A node that has never met another user skips both questions. That is safe: each node looks for other users
// after it has opened its port, so the later of two finds the earlier, and its first question introduces it.

// otherUserPollEvery is the average time between two questions while another user holds an id.
const otherUserPollEvery = 500 * time.Millisecond

// otherClaim is what the nodes of other users say about an id.
type otherClaim struct {
	holder   string // names the user who holds the id; empty if none does
	isSilent bool   // a node has not answered, and may hold it
}

// acquireOnHost calls acquire until it returns a lease of an id that no other user holds.
func (c *Cluster) acquireOnHost(ctx context.Context, id string, acquire func() (*clusterLease, error)) (highlander.Lease, error) {
	var waiting reminder
	defer c.otherHolders.Delete(id)
	for {
		other := c.askOtherUsers(ctx, id)
		if other.holder == "" {
			c.otherHolders.Delete(id)
			lease, err := acquire()
			if err != nil {
				return nil, err
			}
			if other = c.askOtherUsers(ctx, id); other.holder == "" && ctx.Err() == nil {
				if other.isSilent {
					c.agent.do(func() { c.running.Go(func() { c.yieldToWakingUser(lease) }) })
				}
				return lease, nil
			}
			_ = lease.Release(ctx) // it never fails
		}

		if ctx.Err() == nil {
			c.otherHolders.Store(id, other.holder)
			if waiting.due(0) {
				c.log.Info("another user of this host holds the id; waiting for it", "id", id, "holder", other.holder)
			}
		}
		if !retry.Sleep(ctx, otherUserPollEvery/2+rand.N(otherUserPollEvery)) { // at random, so that two nodes do not collide again
			return nil, context.Cause(ctx)
		}
	}
}

// yieldToWakingUser asks a frozen node until it answers, and ends the lease if that node's user holds the id.
func (c *Cluster) yieldToWakingUser(lease *clusterLease) {
	for isSilent := true; isSilent && lease.Err() == nil; {
		other := c.askOtherUsers(c.ctx, lease.id)
		if isSilent = other.isSilent; other.holder != "" {
			c.agent.do(func() { lease.finish(highlander.ErrConflict) })
		}
	}
}

// askOtherUsers asks all nodes of other users whether they hold id. Each cluster has hidden ids of its own.
func (c *Cluster) askOtherUsers(ctx context.Context, id string) (other otherClaim) {
	if !c.transport.hasMetOtherUser.Load() || hooks.IsHidden(id) || c.ctx.Err() != nil {
		return other
	}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for addr, uid := range c.otherUsers() {
		asking.Go(func() {
			isHeld, err := c.isHeldAt(ctx, addr, id)
			mu.Lock()
			defer mu.Unlock()
			if isHeld {
				other.holder = fmt.Sprintf("uid %d", uid)
			}
			other.isSilent = other.isSilent || errors.Is(err, context.DeadlineExceeded) // any other error is no node's
		})
	}
	asking.Wait()
	return other
}

// otherUsers returns the owners of the addresses at which another user listens, where a node of this cluster could.
func (c *Cluster) otherUsers() map[string]int {
	owners := map[string]int{}
	for _, first := range append(slices.Clip(c.cfg.Join), c.firstOwnAddr()) {
		for _, addr := range c.cfg.portRange(first) {
			ip, err := netip.ParseAddrPort(addr)
			if err != nil { // a name such as localhost
				ip = netip.AddrPortFrom(c.cfg.Port.Addr().AddrPort().Addr(), uint16(portOf(addr)))
			}
			if uid, err := sockowner.OfListener(ip); err == nil && uid != os.Geteuid() {
				owners[ip.String()] = uid
			}
		}
	}
	return owners
}

// isHeldAt reports whether the cluster of the node at addr holds id. It asks again while that node is busy, or
// waits for its coordinator.
func (c *Cluster) isHeldAt(ctx context.Context, addr, id string) (bool, error) {
	anybody := Config{Label: c.cfg.Label, Insecure: true, Logger: c.log}
	for {
		asking, cancel := context.WithTimeout(ctx, 3*c.cfg.peerTimeout) // longer than lookupWithin
		a, err := askAt(asking, anybody, []string{addr}, question{ID: id})
		cancel()

		refusal, isRefused := errors.AsType[*refusedError](err)
		isBusy := isRefused && !errors.Is(refusal, errKeyDiffers) && !strings.HasPrefix(refusal.reason, labelDiffers)
		if !isBusy || c.ctx.Err() != nil || !retry.Sleep(ctx, lookupRetryEvery) {
			return err == nil && len(a.Holders) > 0 && a.Holders[0].Node != c.name, err // a node of release 0.10 may list this one
		}
	}
}
