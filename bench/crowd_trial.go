package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"runtime"
	"time"

	"highlander/internal/fleet"
)

// The lengths of a trial's phases, in seconds.
const (
	leaseSeconds  = 12 // the default TTL: by then a child has stopped if its lease was not renewed
	windowSeconds = 15 // for the idle cost
	surgeSeconds  = 3  // from the start of a quarter of the replicas to the next step
)

const (
	crowdHandOvers = 7
	calmLimit      = 45 * time.Second // the longest wait for a crowd to settle
)

// crowdPlan describes a crowd.
type crowdPlan struct {
	size    int
	compete fleet.Peer
	rests   bool          // the standbys begin to rest some time after their start
	gradual bool          // the replicas start a quarter at a time, and not all at once
	second  time.Duration // the unit of all phases, and the time between samples; tests shorten it
}

func (p crowdPlan) quarter() int { return (p.size + 3) / 4 }

// restSeconds returns how long replicas that start together take to reach their final rest. The first of
// them see a smaller crowd, and announce rests of up to half that length.
func (p crowdPlan) restSeconds() int { return 10 + p.size/5 }

// crowdTrial is a crowd on a server whose load is sampled.
type crowdTrial struct {
	crowdPlan
	crowd  *crowd
	server *server
	meter  serverMeter
	curve  loadCurve // since the last call of beginCurve
}

// figure returns a figure that starts the crowd, waits until it has settled, and calls do.
func (p crowdPlan) figure(do func(*crowdTrial) (string, error)) figure {
	return func(ctx context.Context, s *server) (_ string, err error) {
		t := &crowdTrial{crowdPlan: p, crowd: newCrowd(ctx, s.url, p.compete), server: s, meter: serverMeter{s.process, map[int]time.Duration{}}}
		defer func() { err = errors.Join(err, t.crowd.close()) }()
		if err := t.start(); err != nil {
			return "", err
		}
		return do(t)
	}
}

func (t *crowdTrial) start() error {
	if err := t.beginCurve(); err != nil {
		return err
	}
	for t.gradual && t.size-len(t.crowd.members) > t.quarter() {
		t.crowd.add(t.quarter())
		if err := t.watch(surgeSeconds); err != nil {
			return err
		}
	}
	t.crowd.add(t.size - len(t.crowd.members))
	if _, err := t.crowd.awaitHolder(); err != nil {
		return err
	}
	if t.rests && !t.gradual { // a node that joins a crowd rests at once
		return t.settle(t.restSeconds(), t.isSettled)
	}
	return t.settle(2*period, t.isSettled)
}

// isSettled allows any load where nodes poll, since the polls of 300 nodes take a whole core.
func (t *crowdTrial) isSettled(curve loadCurve) bool {
	if t.server.isPolled {
		return curve.isLevel(math.Inf(1))
	}
	return curve.isLevel(saturated)
}

func (t *crowdTrial) beginCurve() error {
	t.curve = nil
	return t.sample()
}

func (t *crowdTrial) sample() error {
	sample, err := t.meter.read()
	t.curve = append(t.curve, sample)
	return err
}

// watch samples the load for some seconds.
func (t *crowdTrial) watch(seconds int) error {
	for range seconds {
		if err := errors.Join(t.crowd.sleep(t.second), t.sample()); err != nil {
			return err
		}
	}
	return nil
}

// settle samples the load for at least some seconds, and until it is calm or calmLimit has passed.
// It returns when the child runs.
func (t *crowdTrial) settle(atLeast int, isCalm func(loadCurve) bool) error {
	if err := t.watch(atLeast); err != nil {
		return err
	}
	limit := time.Now().Add(calmLimit)
	for !isCalm(t.curve) && time.Now().Before(limit) {
		if err := t.watch(1); err != nil {
			return err
		}
	}
	fmt.Fprintln(os.Stderr, "  the server's load in each second, in % of a core:", t.curve)
	_, err := t.crowd.awaitHolder()
	return err
}

// idle measures the cost of the crowd while nothing happens, and then its hand-over.
func (t *crowdTrial) idle() (string, error) {
	cost, err := t.idleCost()
	if err != nil {
		return "", err
	}
	var times []time.Duration
	for begin := time.Now(); len(times) < crowdHandOvers && time.Since(begin) < enough; {
		// The pause lets a node become the heir. It is random, since nodes poll at intervals.
		if err := t.crowd.sleep(t.second/2 + rand.N(t.second/2)); err != nil {
			return "", err
		}
		gap, err := t.crowd.handOver()
		if err != nil {
			return "", fmt.Errorf("hand-over %d: %w (before it: %s)", len(times)+1, err, cost)
		}
		times = append(times, gap.length())
	}
	text := cost + "; hand-over: " + medianAndSlowest(times)
	if counts := t.crowd.children.total(); counts.most > 1 || counts.lost > 0 {
		text += "; " + counts.String()
	}
	return text, nil
}

// allHold measures the idle cost of a crowd once each replica holds an id, or calmLimit has passed.
func (t *crowdTrial) allHold() (string, error) {
	holders := func() int { return len(t.crowd.children.holders()) }
	for begin := time.Now(); holders() < t.size && time.Since(begin) < calmLimit; {
		if err := t.watch(1); err != nil {
			return "", err
		}
	}
	if err := t.watch(period); err != nil {
		return "", err
	}
	cost, err := t.idleCost()
	return fmt.Sprintf("%s; %d replicas hold an id; moves and lost leases: %d", cost, holders(), t.crowd.children.total().lost), err
}

// idleCost measures traffic and CPU time, in the first window in which the replicas keep their
// connections.
func (t *crowdTrial) idleCost() (string, error) {
	for begin := time.Now(); ; {
		w, err := t.measureWindow()
		switch {
		case err != nil:
			return "", err
		case w.open >= t.size && w.closed <= t.size/10:
			return fmt.Sprintf("%.2f kB/s for each replica; server: %.1f %% of a core, %s; replicas together: %.1f %%",
				w.bytesPerSecond/1000/float64(t.size), 100*w.serverCores, t.curve.describeCalm(w.serverCores), 100*w.replicaCores), nil
		case time.Since(begin) > calmLimit:
			return "", fmt.Errorf("the replicas do not stay connected: %d connections were closed in the last window, and %d are open; %v", w.closed, w.open, t.crowd.children.total())
		}
		if err := t.settle(2*period, t.isSettled); err != nil {
			return "", err
		}
	}
}

// window is what a crowd costs while nothing happens.
type window struct {
	serverCores, replicaCores float64
	bytesPerSecond            float64
	open, closed              int // connections: at the end, and meanwhile
}

// measureWindow reads counters only at its beginning and end, because reading them is work for the
// replicas' process.
func (t *crowdTrial) measureWindow() (window, error) {
	runtime.GC()
	bytesBefore, bytesErr := countSocketBytes()
	before, meterErr := t.meter.read()
	if err := errors.Join(bytesErr, meterErr); err != nil {
		return window{}, err
	}
	ownBefore := cpuTime(os.Getpid())
	sleepErr := t.crowd.sleep(windowSeconds * t.second)
	own := cpuTime(os.Getpid()) - ownBefore
	after, meterErr := t.meter.read()
	bytesAfter, bytesErr := countSocketBytes()

	t.curve = append(t.curve, after)

	seconds := after.at.Sub(before.at).Seconds()
	bytes, closed := bytesAfter.since(bytesBefore)
	return window{
		serverCores: after.coresSince(before), replicaCores: own.Seconds() / seconds,
		bytesPerSecond: float64(bytes) / seconds, open: len(bytesAfter), closed: closed,
	}, errors.Join(sleepErr, meterErr, bytesErr)
}

// beginEvent returns the idle load, in cores, and begins a new curve and new counts.
func (t *crowdTrial) beginEvent() (idle float64, err error) {
	if !t.isSettled(t.curve) {
		return 0, fmt.Errorf("the server has not settled after the start of the replicas; %v", t.crowd.children.total())
	}
	idle = t.curve.recent()
	t.crowd.children.resetCounts()
	return idle, t.beginCurve()
}

// deploy replaces all replicas, the oldest quarter first.
func (t *crowdTrial) deploy() (string, error) {
	idle, err := t.beginEvent()
	if err != nil {
		return "", err
	}
	for old := t.size; old > 0; {
		batch := min(old, t.quarter())
		t.crowd.add(batch)
		if err := t.watch(surgeSeconds); err != nil {
			return "", err
		}
		if err := t.crowd.stop(t.crowd.members[:batch]...); err != nil {
			return "", err
		}
		old -= batch
	}
	took := time.Since(t.curve[0].at)
	if err := t.settle(2*period, isBackTo(idle)); err != nil {
		return "", err
	}
	return fmt.Sprintf("takes %.0f s; %v; %s", took.Seconds(), t.crowd.children.total(), t.curve.describeCost(idle)), nil
}

func (t *crowdTrial) restart() (string, error)  { return t.interrupt(func() error { return nil }) }
func (t *crowdTrial) failOver() (string, error) { return t.interrupt(t.server.newTimeline) }

// interrupt restarts the server twice, and calls whileAway each time. The first restart shows
// whether the child keeps running. After the second, the holder is stopped at once.
func (t *crowdTrial) interrupt(whileAway func() error) (string, error) {
	restart := func() error { return errors.Join(t.server.process.Crash(), whileAway(), t.server.process.Start()) }
	idle, err := t.beginEvent()
	if err != nil {
		return "", err
	}
	if err := restart(); err != nil {
		return "", err
	}
	away := time.Since(t.curve[0].at)
	if err := t.settle(leaseSeconds, isBackTo(idle)); err != nil {
		return "", err
	}
	first := fmt.Sprintf("away for %s; %v; %s", fleet.Format(away), t.crowd.children.total(), t.curve.describeCost(idle))

	if err := restart(); err != nil {
		return "", err
	}
	back := time.Now()
	gap, err := t.crowd.handOver()
	if err != nil {
		return "", fmt.Errorf("after the second restart: %w (the first: %s)", err, first)
	}
	if most := t.crowd.children.total().most; most > 1 {
		return "", fmt.Errorf("%d children have run at once (the first restart: %s)", most, first)
	}
	return fmt.Sprintf("%s; a hand-over is done %s after its return", first, fleet.Format(gap.end.Sub(back))), nil
}
