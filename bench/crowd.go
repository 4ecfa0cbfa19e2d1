package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/fleet"
	"highlander/internal/sys/lifefile"
)

// crowdPatience is how long a crowd may take for one step before its row fails.
const crowdPatience = 90 * time.Second

// crowd is many replicas in this process that compete for one id. Each has its own node and
// connections. One goroutine at a time uses it.
type crowd struct {
	ctx      context.Context // ends when a replica fails
	fail     context.CancelCauseFunc
	url, id  string
	compete  fleet.Peer
	members  []*member // that have not been told to stop, the oldest first
	children childLog

	lifeFiles string // lifefile.Base, which close restores
}

// member is a replica in a crowd.
type member struct {
	cancel context.CancelFunc
	ended  chan struct{}
}

// newCrowd returns a crowd without replicas. Until it is closed, the nodes of this process have no
// life files: each would watch the files of all others, which nodes on separate hosts do not.
func newCrowd(ctx context.Context, url string, compete fleet.Peer) *crowd {
	c := &crowd{url: url, id: newIDs(1)[0], compete: compete, lifeFiles: lifefile.Base}
	c.ctx, c.fail = context.WithCancelCause(ctx)
	lifefile.Base = ""
	return c
}

// add starts n replicas at once.
func (c *crowd) add(n int) {
	for range n {
		ctx, cancel := context.WithCancel(c.ctx)
		m := &member{cancel: cancel, ended: make(chan struct{})}
		c.members = append(c.members, m)
		go func() {
			defer close(m.ended)
			err := c.compete(ctx, c.url, c.id, func(child context.Context) error {
				c.children.started(m, time.Now())
				<-child.Done()
				c.children.stopped(m, time.Now(), ctx.Err() == nil)
				return nil
			})
			if ctx.Err() == nil {
				c.fail(errors.Join(errors.New("a replica has ended by itself"), err))
			}
		}()
	}
}

// stop stops replicas gracefully, all at once, and waits until they have ended.
func (c *crowd) stop(leaving ...*member) error {
	for _, m := range leaving {
		m.cancel()
	}
	c.members = slices.DeleteFunc(slices.Clone(c.members), func(m *member) bool { return slices.Contains(leaving, m) })

	timeout := time.After(crowdPatience)
	for _, m := range leaving {
		select {
		case <-m.ended:
		case <-timeout:
			return fmt.Errorf("a replica has not stopped within %v", crowdPatience)
		}
	}
	return nil
}

func (c *crowd) close() error {
	c.fail(nil)
	err := c.stop(c.members...)
	lifefile.Base = c.lifeFiles
	return err
}

// sleep fails if a replica does.
func (c *crowd) sleep(d time.Duration) error {
	retry.Sleep(c.ctx, d)
	return context.Cause(c.ctx)
}

// await polls until done returns true, for at most crowdPatience.
func (c *crowd) await(what string, done func() bool) error {
	for begin := time.Now(); !done(); {
		if time.Since(begin) > crowdPatience {
			return fmt.Errorf("waiting for %s: timed out after %v", what, crowdPatience)
		}
		if err := c.sleep(20 * ms); err != nil {
			return fmt.Errorf("waiting for %s: %w", what, err)
		}
	}
	return nil
}

// awaitHolder returns a replica on which the child runs.
func (c *crowd) awaitHolder() (*member, error) {
	var holders []*member
	err := c.await("the child to run", func() bool {
		holders = c.children.holders()
		return len(holders) > 0
	})
	if err != nil {
		return nil, err
	}
	return holders[0], nil
}

// handOver replaces the replica that runs the child. It returns when the child stopped there, and
// when it started elsewhere. The new replica starts last, so that its login delays nothing.
func (c *crowd) handOver() (gap, error) {
	holder, err := c.awaitHolder()
	if err != nil {
		return gap{}, err
	}
	if err := c.stop(holder); err != nil {
		return gap{}, err
	}
	if _, err := c.awaitHolder(); err != nil {
		return gap{}, err
	}
	c.add(1)
	return c.children.lastGap(), nil
}

// childLog records the starts and stops of a crowd's children. It is safe for concurrent use.
type childLog struct {
	mu      sync.Mutex
	running []*member // an element for each child
	last    gap       // its end is zero while no child runs
	counts  childCounts
}

// gap is a time in which no child runs.
type gap struct{ begin, end time.Time }

func (g gap) length() time.Duration { return g.end.Sub(g.begin) }

// childCounts is what has happened to the children.
type childCounts struct {
	most       int           // at once
	lost       int           // stops on replicas that were not told to stop
	longestGap time.Duration // of those that have ended
}

func (c childCounts) String() string {
	return fmt.Sprintf("most children at once: %d; lost leases: %d; longest gap: %s", c.most, c.lost, fleet.Format(c.longestGap))
}

func (l *childLog) started(m *member, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.running) == 0 && !l.last.begin.IsZero() {
		l.last.end = now
		l.counts.longestGap = max(l.counts.longestGap, l.last.length())
	}
	l.running = append(l.running, m)
	l.counts.most = max(l.counts.most, len(l.running))
}

func (l *childLog) stopped(m *member, now time.Time, lost bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.running, m)
	l.running = slices.Delete(l.running, i, i+1)
	if len(l.running) == 0 {
		l.last = gap{begin: now}
	}
	if lost {
		l.counts.lost++
	}
}

// holders returns the replicas that run a child.
func (l *childLog) holders() (holders []*member) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range l.running {
		if !slices.Contains(holders, m) {
			holders = append(holders, m)
		}
	}
	return holders
}

func (l *childLog) lastGap() gap {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last
}

func (l *childLog) total() childCounts {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts
}

// resetCounts forgets lost leases and gaps. It keeps the most children, as that must never exceed one.
func (l *childLog) resetCounts() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.counts = childCounts{most: l.counts.most}
}
