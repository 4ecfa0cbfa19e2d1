package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"highlander"
	"highlander/internal/async"
	"highlander/internal/boottime"
	"highlander/internal/nodename"
)

const (
	// maxSwaps is how many calls of Store.Swap run at once: a renewal must not wait for
	// a call that hangs.
	maxSwaps = 4

	// closeTime is how long Close waits for the server.
	closeTime = 3 * time.Second

	// lookEvery is how often a node that has leases looks at its clock: Go has no timer
	// that goes on while the machine sleeps.
	lookEvery = 100 * time.Millisecond
)

var errSilent = errors.New("the server of the leases does not answer")

// Cluster is one node of a cluster whose leases are records of a Store. It
// implements highlander.Cluster; all methods may be called concurrently. It asks
// nothing of the store before the first call, and writes no record before the first
// Acquire.
type Cluster struct {
	store  Store
	prover DeathProver // nil if the store cannot prove deaths, or with Options.WithoutProof
	name   string
	ttl    time.Duration
	log    *slog.Logger
	clock  func() time.Duration

	start   sync.Once
	mu      sync.Mutex
	posted  []func()        // what loop calls before its next step
	wake    chan struct{}   // has room for one: there is something in posted
	ctx     context.Context // ends the goroutines
	cancel  context.CancelFunc
	running sync.WaitGroup
	leases  atomic.Int64 // how many leases this node holds and has not lost
	forgot  atomic.Bool  // the store may have lost writes, and the node does not know yet

	closeOnce sync.Once
	closing   chan struct{} // closed when Close is called
	closeErr  error

	// Only the goroutine of loop uses these.
	node         *node
	pending      map[string]record // to be written
	writing      map[string]string // by key, the revisions of the records that are being written
	swaps        int               // calls of Store.Swap that run
	releasing    []*clusterLease
	questions    []func(error) // called when the watch has told of all records, or has failed
	failing      bool          // the store has failed, and has not worked since
	failedAt     time.Duration // when it began to fail
	stopWatch    context.CancelFunc
	current      bool   // the watch has told of all records
	awaited      string // the process whose death is awaited, or ""
	stopAwaiting context.CancelFunc
}

var _ highlander.Cluster = (*Cluster)(nil)

// New returns a node that keeps its leases in a store, which Close closes. An error
// is a bad option; then New has closed the store.
func New(s Store, o Options) (*Cluster, error) {
	host, err := nodename.OrHost("Options.Name", o.Name)
	o.TTL = cmp.Or(o.TTL, DefaultTTL)
	if o.TTL < minTTL || o.TTL > maxTTL {
		err = fmt.Errorf("Options.TTL is %v; %v to %v are allowed", o.TTL, minTTL, maxTTL)
	}
	if most := maxRenewInterval(o.TTL); err == nil && (o.RenewInterval < 0 || o.RenewInterval > most) {
		err = fmt.Errorf("Options.RenewInterval is %v; with a TTL of %v, at most %v is allowed", o.RenewInterval, o.TTL, most)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	clock := o.Clock
	if clock == nil {
		clock = boottime.Now
	}
	name := nodename.New(host)
	_, incarnation, _ := strings.Cut(name, "#")
	c := &Cluster{
		store:   s,
		name:    name,
		ttl:     o.TTL,
		log:     async.Logger(cmp.Or(o.Logger, slog.Default())).With("node", name),
		clock:   clock,
		wake:    make(chan struct{}, 1),
		closing: make(chan struct{}),
		pending: map[string]record{},
		writing: map[string]string{},
	}
	if !o.WithoutProof {
		c.prover, _ = s.(DeathProver)
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.node = newNode(c.name, slug(host, 60)+"-"+incarnation, c.ttl, clock(), time.Now())
	c.node.renewInterval = cmp.Or(o.RenewInterval, c.node.renewInterval)
	return c, nil
}

// Node implements highlander.Cluster.
func (c *Cluster) Node() string { return c.name }

// Store returns the store of the cluster, for EndNode. Close it, or the cluster, but not both.
func (c *Cluster) Store() Store { return c.store }

// Acquire implements highlander.Cluster. If the server cannot be reached, or rights are
// missing, Acquire logs that and goes on waiting. The node that waited first is the
// heir, and gets the lease next; the order of the others is random.
func (c *Cluster) Acquire(ctx context.Context, id string, opts highlander.AcquireOptions) (highlander.Lease, error) {
	if err := highlander.ValidateID(id); err != nil {
		return nil, fmt.Errorf("acquire: %w", err)
	}
	if err := opts.Validate(); err != nil {
		return nil, fmt.Errorf("acquire %q: %w", id, err)
	}
	if err := c.CheckStopWithin(opts.StopWithin); err != nil {
		return nil, fmt.Errorf("acquire %q: AcquireOptions.StopWithin: %w", id, err)
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	waiting := &claim{id: id, meta: opts.Meta, stopWithin: opts.StopWithin, onMove: opts.OnMove, granted: make(chan *clusterLease, 1)}
	if err := c.call(func() { c.node.acquire(waiting) }); err != nil {
		return nil, err
	}
	select {
	case l := <-waiting.granted:
		return l, nil
	case <-c.closing:
		return nil, highlander.ErrClosed
	case <-ctx.Done():
	}
	_ = c.call(func() {
		if !c.node.cancel(waiting) {
			waiting.lease.returned()
		}
	})
	return nil, context.Cause(ctx)
}

// Close implements highlander.Cluster. If the server does not answer within three
// seconds, others have to wait for the leases to run out.
func (c *Cluster) Close() error {
	c.closeOnce.Do(func() {
		defer async.Flush(c.log, async.FlushTime)
		close(c.closing)
		started := true
		c.start.Do(func() { started = false })
		if started {
			c.closeErr = c.leave()
		}
		c.cancel()
		c.running.Wait()
		c.closeErr = errors.Join(c.closeErr, c.store.Close())
	})
	return c.closeErr
}

// leave releases all leases and ends the session.
func (c *Cluster) leave() error {
	_ = c.call(func() {
		for _, id := range c.node.ids {
			if id.lease != noLease {
				id.claim.lease.end.Store(int64(c.clock())) // the next child may start now
				id.claim.lease.Finish(highlander.ErrClosed)
			}
		}
		c.node.close()
	})
	timer := time.NewTimer(closeTime)
	defer timer.Stop()
	select {
	case <-c.ctx.Done():
		return nil
	case <-timer.C:
		return fmt.Errorf("the server has not answered within %v: others have to wait for the leases to run out", closeTime)
	}
}

// call runs f in the goroutine of loop, and waits until f has returned. After an error f may
// still run.
func (c *Cluster) call(f func()) error {
	c.start.Do(c.run)
	done := make(chan error, 1)
	c.post(c.ctx, func() {
		if c.node.closing {
			done <- highlander.ErrClosed
			return
		}
		f()
		done <- nil
	})
	select {
	case err := <-done:
		return err
	case <-c.ctx.Done():
		return highlander.ErrClosed
	}
}

// post has the goroutine of loop run f soon, unless ctx ends before.
func (c *Cluster) post(ctx context.Context, f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.posted = append(c.posted, func() {
		if ctx.Err() == nil {
			f()
		}
	})
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// run starts the goroutines.
func (c *Cluster) run() {
	c.node.heard = c.clock() // New may have been called long ago
	c.watch()
	c.running.Go(c.loop)
}

// loop alone uses the node: it tells the node what happens, and does what the node asks for.
func (c *Cluster) loop() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	next := c.clock()
	for {
		select {
		case <-c.wake:
			c.mu.Lock()
			posted := c.posted
			c.posted = nil
			c.mu.Unlock()
			for _, f := range posted { // one step and one Swap for all of them
				f()
			}
		case <-timer.C:
			if c.clock() < next {
				timer.Reset(c.timeUntil(next))
				continue
			}
		case <-c.ctx.Done():
			return
		}
		next = c.step()
		timer.Reset(c.timeUntil(next))
	}
}

// timeUntil returns how long loop may sleep before the next step.
func (c *Cluster) timeUntil(next time.Duration) time.Duration {
	left := next - c.clock()
	if c.node.self != nil {
		left = min(left, lookEvery)
	}
	return left
}

// step does what the node asks for now, and returns when to call step again.
func (c *Cluster) step() (next time.Duration) {
	timeout := c.node.watchTimeout // of this watch; the next one gets more
	do := c.node.step(c.clock())
	for _, r := range do.swap {
		// A record that is being written is not written again at the same revision, except a
		// session: a renewal must not wait for one that hangs.
		if revision, ok := c.writing[r.key]; !ok || revision != r.revision || r.isSession() {
			c.pending[r.key] = r
		}
	}
	c.write()
	if do.watch {
		c.replaceWatch(timeout)
	}
	for _, id := range do.granted {
		id.claim.lease = newLease(c, id)
		id.claim.granted <- id.claim.lease
	}
	for _, id := range do.renewed {
		id.claim.lease.renew()
	}
	for _, id := range do.lost {
		id.claim.lease.lose()
	}
	for _, id := range do.moved {
		if id.claim.onMove != nil {
			id.claim.onMove()
		}
	}
	c.confirmReleases()
	if do.closed {
		c.cancel()
	}
	c.awaitDeath()
	return do.next
}
