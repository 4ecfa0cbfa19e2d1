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
// sudo. So after each grant, a node asks the other users' nodes whether they hold the id, and if so releases it
// unused. Of two nodes that are granted the id together, at least one sees the other. A brief question before
// the claim spares the cluster such a lease.
//
// A node that has never met another user asks nothing. That is safe: each node looks for other users
// after it has opened its port, so the later of two finds the earlier, whom its first question makes look again.

const (
	// otherUserPollEvery is the average time between two questions while another user holds an id.
	otherUserPollEvery = 500 * time.Millisecond

	// takeOverFromUserWithin is longer than a crontab takes to acquire its jobs after its name.
	takeOverFromUserWithin = time.Minute
)

// otherHolders has the ids for which this node waits, or has waited, because another user held them.
type otherHolders struct {
	mu      sync.Mutex
	awaited map[string]highlander.Holder // by id
	seenAt  map[string]time.Time         // by the id up to its first slash, which is the name of a job's crontab
}

// note records who holds id, and reports whether that is news. An empty holder ends the wait.
func (o *otherHolders) note(id, holder string) (isNews bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	isNews = o.awaited[id].Node != holder
	if holder == "" {
		delete(o.awaited, id)
		return isNews
	}
	if o.awaited == nil {
		o.awaited, o.seenAt = map[string]highlander.Holder{}, map[string]time.Time{}
	}
	name, _, _ := strings.Cut(id, "/")
	o.seenAt[name] = time.Now()
	if isNews {
		o.awaited[id] = highlander.Holder{ID: id, Node: holder, Since: time.Now()}
	}
	return isNews
}

// find returns the user for whom this node waits, if any, and whether another user has just held id or its crontab.
func (o *otherHolders) find(id string) (_ highlander.Holder, isRecent bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	name, _, _ := strings.Cut(id, "/")
	return o.awaited[id], time.Since(o.seenAt[name]) < takeOverFromUserWithin
}

// acquireOnHost calls acquire until it returns a lease of an id that no other user holds.
func (c *Cluster) acquireOnHost(ctx context.Context, id string, acquire func() (*clusterLease, error)) (highlander.Lease, error) {
	defer c.awaitOtherUser(id, "")
	for {
		holder := c.otherHolder(ctx, id, otherUserPollEvery)
		if holder == "" {
			c.awaitOtherUser(id, "")
			lease, err := acquire()
			if err != nil {
				return nil, err
			}
			if holder = c.otherHolder(ctx, id, c.cfg.Patience); holder == "" && ctx.Err() == nil {
				// This cluster has no record of the ticks that the other user has run, so a job must not catch up.
				_, isRecent := c.otherHolders.find(id)
				lease.wasForgotten = lease.wasForgotten || isRecent
				return lease, nil
			}
			_ = lease.Release(ctx) // it never fails
		}

		c.awaitOtherUser(id, holder)
		if !retry.Sleep(ctx, otherUserPollEvery/2+rand.N(otherUserPollEvery)) { // at random, so that two nodes do not collide again
			return nil, context.Cause(ctx)
		}
	}
}

// awaitOtherUser shows in the log and in "highlander status" that this node waits for holder, or no longer
// waits if holder is empty.
func (c *Cluster) awaitOtherUser(id, holder string) {
	switch {
	case !c.otherHolders.note(id, holder):
	case holder == "":
		hooks.NodeOf(c).SetIneligible(id, nil)
	default:
		c.log.Info("another user of this host holds the id; waiting for it", "id", id, "holder", holder)
		hooks.NodeOf(c).SetIneligible(id, fmt.Errorf("another user of that host, %s, holds the id in a cluster of their own", holder))
	}
}

// yieldsToOtherUser ends the lease if another user has taken its id while this node was frozen.
func (l *clusterLease) yieldsToOtherUser(ctx context.Context) bool {
	c := l.agent.c
	c.lookForOtherUsers()
	if c.otherHolder(ctx, l.id, c.cfg.Patience) == "" {
		return false
	}
	c.agent.do(func() { l.finish(highlander.ErrConflict) })
	return true
}

// lookForOtherUsers notes whether another user listens at an address of the cluster.
func (c *Cluster) lookForOtherUsers() {
	if c.transport.isPrivate && !c.hasMetOtherUser.Load() && len(c.otherUsers()) > 0 {
		c.hasMetOtherUser.Store(true)
	}
}

// otherHolder returns a name for the other user who holds id, or "". It gives up a node that has not answered within
// the given time: see [clusterLease.yieldsToOtherUser]. Each cluster has hidden ids of its own.
func (c *Cluster) otherHolder(ctx context.Context, id string, within time.Duration) string {
	if !c.hasMetOtherUser.Load() || hooks.IsHidden(id) || c.ctx.Err() != nil {
		return ""
	}
	others := c.otherUsers()
	holders := make(chan string, len(others))
	var asking sync.WaitGroup
	for addr, user := range others {
		asking.Go(func() {
			if c.isHeldAt(ctx, addr, id, within) {
				holders <- user
			}
		})
	}
	asking.Wait()
	close(holders)
	return <-holders
}

// isHeldAt reports whether the cluster of the node at addr holds id. It asks again while that node is busy, or
// waits for its coordinator.
func (c *Cluster) isHeldAt(ctx context.Context, addr, id string, within time.Duration) bool {
	anybody := Config{Label: c.cfg.Label, Insecure: true, Logger: c.log}
	for {
		asking, cancel := context.WithTimeout(ctx, within)
		a, err := askAt(asking, anybody, []string{addr}, question{ID: id})
		cancel()

		refusal, isRefused := errors.AsType[*refusedError](err)
		isBusy := isRefused && !errors.Is(refusal, errKeyDiffers) && !strings.HasPrefix(refusal.reason, labelDiffers)
		if !isBusy || c.ctx.Err() != nil || !retry.Sleep(ctx, lookupRetryEvery) {
			return err == nil && len(a.Holders) > 0
		}
	}
}

// survey is the result of a look at the cluster's ports.
type survey struct {
	mu      sync.Mutex
	begunAt time.Time
	users   map[string]string
}

// otherUsers returns the addresses of the cluster at which another user of this host listens, with a name for that
// user. A survey can take milliseconds, so the calls that arrive during one share the next.
func (c *Cluster) otherUsers() map[string]string {
	calledAt, s := time.Now(), &c.lastSurvey
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.begunAt.After(calledAt) {
		return s.users
	}

	s.begunAt, s.users = time.Now(), map[string]string{}
	if c.cfg.userKey != nil {
		for _, addr := range c.listenersWithoutUserKey() {
			s.users[addr] = "uid unknown"
		}
		return s.users
	}
	for addr, uid := range c.cfg.listenersOfOtherUsers() {
		s.users[addr] = fmt.Sprintf("uid %d", uid)
	}
	return s.users
}

// listenersOfOtherUsers returns the addresses of the cluster whose listener the kernel attributes to another user,
// with that user. cfg has its defaults.
func (cfg Config) listenersOfOtherUsers() map[string]int {
	uids, _ := sockowner.OfListeners(cfg.possibleAddrs()) // after an error, it is empty
	others := map[string]int{}
	for addr, uid := range uids {
		if uid != os.Geteuid() {
			others[addr.String()] = uid
		}
	}
	return others
}

// possibleAddrs returns the addresses at which this host may have nodes of the cluster. cfg has its defaults.
func (cfg Config) possibleAddrs() (addrs []netip.AddrPort) {
	for _, first := range append(slices.Clip(cfg.Join), cfg.Bind) {
		for _, text := range cfg.portRange(first) {
			addr, err := netip.ParseAddrPort(text)
			if err != nil { // a name such as localhost
				addr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), uint16(portOf(text)))
			}
			if addr.Port() != 0 && !slices.Contains(addrs, addr) {
				addrs = append(addrs, addr)
			}
		}
	}
	return addrs
}

// checkNotShared returns an error if this user's nodes are in one cluster with another user's, which
// Config.Insecure allows. This node would reach only some of its members, and they would keep waiting for it.
func (c *Cluster) checkNotShared(ctx context.Context) error {
	if !c.hasMetOtherUser.Load() || c.cfg.userKey != nil { // no shared cluster has the user key
		return nil
	}
	own, _ := askSeeds(ctx, c.cfg, nil, question{ID: "any", Members: true}) // after an error, it has no members
	others := c.cfg.listenersOfOtherUsers()
	for _, member := range own.Members {
		if uid, isOther := others[member.Addr]; isOther {
			return fmt.Errorf("gossip: this user's nodes share their cluster with uid %d; stop all of this user's nodes first, or add insecure=true to the URL", uid)
		}
	}
	return nil
}
