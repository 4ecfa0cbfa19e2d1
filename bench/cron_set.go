package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/fleet"
)

var profiles = flag.String("profiles", "", "an existing `directory` for the logs and profiles of the replicas of the rows set-* and gocron-*")

// setRounds is the largest number of rounds of a jobSet.
const setRounds = 3

// jobSet measures a holder and a standby that serve many jobs, all of which are due in the same second.
type jobSet struct {
	who    string // cronLibrary or gocronLocker
	jobs   int
	period time.Duration // between two ticks; it divides a minute
}

// setRows returns the rows of a peer in both sizes.
func setRows(series, title, who string) []measurement {
	return []measurement{
		{name: series + "-1000", series: series, title: "1,000 jobs " + title, set: &jobSet{who, 1000, 10 * time.Second}},
		{name: series + "-10000", series: series, title: "10,000 jobs " + title, set: &jobSet{who, 10_000, 30 * time.Second}},
	}
}

// setResult has the figures of one round. In its arrays, the holder comes before the standby.
type setResult struct {
	burst, deploy tickOutcome
	cpu           [2]time.Duration
	peakMemory    [2]int64
	takeOver      time.Duration
	lostLeases    int
}

// tickOutcome says what became of one tick of all jobs.
type tickOutcome struct {
	lastStart    time.Duration // from the tick; a second start of a job does not count
	twice, never int
}

// printSet prints the rows of a jobSet. Each round has a new server.
func (b *bench) printSet(ctx context.Context, c cluster, m measurement) error {
	var rounds []setResult
	for i := range min(b.rounds, setRounds) {
		s, err := c.start()
		if err != nil {
			return err
		}
		r, err := m.set.round(ctx, s.url, fmt.Sprintf("%s-%s-%d", c.name, m.name, i+1))
		if err := errors.Join(err, s.close()); err != nil {
			return fmt.Errorf("round %d: %w", i+1, err)
		}
		rounds = append(rounds, r)
	}

	times := func(value func(setResult) time.Duration) string { return summaryOf(value, fleet.Format)(rounds) }
	sizes := func(value func(setResult) int64) string { return summaryOf(value, megabytes)(rounds) }
	counts := func(value func(setResult) int) string { return eachOf(value)(rounds) }
	for _, row := range []struct {
		title, cells string
		needsHolder  bool
	}{
		{title: "the last start", cells: times(func(r setResult) time.Duration { return r.burst.lastStart })},
		{title: "ticks that started twice", cells: counts(func(r setResult) int { return r.burst.twice })},
		{title: "ticks that never started", cells: counts(func(r setResult) int { return r.burst.never })},
		{title: "CPU time of the holder", cells: times(func(r setResult) time.Duration { return r.cpu[0] })},
		{title: "CPU time of the standby", cells: times(func(r setResult) time.Duration { return r.cpu[1] })},
		{title: "peak memory of the holder", cells: sizes(func(r setResult) int64 { return r.peakMemory[0] })},
		{title: "peak memory of the standby", cells: sizes(func(r setResult) int64 { return r.peakMemory[1] })},
		{title: "take-over", cells: times(func(r setResult) time.Duration { return r.takeOver }), needsHolder: true},
		{title: "deploy, the last start", cells: times(func(r setResult) time.Duration { return r.deploy.lastStart })},
		{title: "deploy, ticks that started twice", cells: counts(func(r setResult) int { return r.deploy.twice })},
		{title: "deploy, ticks that never started", cells: counts(func(r setResult) int { return r.deploy.never })},
		{title: "deploy, lost leases", cells: counts(func(r setResult) int { return r.lostLeases }), needsHolder: true},
	} {
		if row.needsHolder && m.set.who == gocronLocker {
			continue
		}
		if err := b.printRow(m.title+": "+row.title, row.cells); err != nil {
			return err
		}
	}
	return nil
}

// round measures a burst, a take-over, and a deploy during a second burst. name begins the names of its files.
func (s jobSet) round(ctx context.Context, url, name string) (r setResult, err error) {
	dir, err := os.MkdirTemp("", "highlander-set-*")
	if err != nil {
		return r, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	events, err := os.Create(filepath.Join(dir, "events"))
	if err != nil {
		return r, err
	}
	defer func() { _ = events.Close() }()

	t := &setTrial{events: events, starts: map[int64]*tickStarts{}, setup: setSetup{
		Who: s.who, URL: url, Jobs: s.jobs, Period: s.period, Origin: time.Now().Truncate(time.Second),
		Events: events.Name(), Files: filepath.Join(dir, name),
	}}
	if *profiles != "" {
		t.setup.Files, t.setup.IsProfiled = filepath.Join(*profiles, name), true
	}
	ctx, cancel := context.WithTimeout(ctx, figureLimit)
	defer cancel()
	t.ctx, t.fail = context.WithCancelCause(ctx)
	defer t.close()

	for _, step := range []func(*setResult) error{t.measureBurst, t.measureTakeOver, t.measureDeploy} {
		if err := step(&r); err != nil {
			return r, err
		}
	}
	return r, nil
}

// setTrial is a round in progress.
type setTrial struct {
	ctx      context.Context // ends if a replica fails
	fail     context.CancelCauseFunc
	setup    setSetup
	replicas []*setReplica // in the order of their starts

	events io.Reader // a file, to which the replicas append lines
	unread string    // an incomplete last line
	starts map[int64]*tickStarts
}

// tickStarts counts the starts of one tick.
type tickStarts struct {
	ofJob  map[int]int
	latest time.Time // of the first starts
}

func (t *setTrial) measureBurst(r *setResult) error {
	if err := errors.Join(t.add(eventServing), t.add(eventReady)); err != nil {
		return err
	}
	tick := t.setup.Origin.Add(t.setup.Period)
	if time.Until(tick) < time.Second {
		return fmt.Errorf("the replicas took %v to start, and are not idle before the first tick", time.Since(t.setup.Origin))
	}
	retry.Sleep(t.ctx, time.Until(tick)-100*ms)
	before := [2]time.Duration{t.replicas[0].cpuTime(), t.replicas[1].cpuTime()}
	if err := t.awaitBurst(tick); err != nil {
		return err
	}
	for i, replica := range t.replicas {
		r.cpu[i], r.peakMemory[i] = replica.cpuTime()-before[i], replica.peakMemory()
	}
	r.burst = t.outcomeOf(tick)
	return nil
}

func (t *setTrial) measureTakeOver(r *setResult) error {
	holder, standby := t.replicas[0], t.replicas[1]
	stopped := time.Now()
	holder.stop()
	err := t.await("the take-over", func() bool { return !standby.events[eventServing].IsZero() && holder.hasExited() })
	r.takeOver = standby.events[eventServing].Sub(stopped)
	return err
}

func (t *setTrial) measureDeploy(r *setResult) error {
	if err := t.add(eventReady); err != nil {
		return err
	}
	holder, tick := t.replicas[1], t.setup.tickAt(time.Now().Add(time.Second)).Add(t.setup.Period)
	isHalfway := func() bool {
		return len(t.startsOf(tick).ofJob) >= t.setup.Jobs/2 || time.Since(tick) > t.setup.Period/2
	}
	if err := t.await("half of the runs", isHalfway); err != nil {
		return err
	}
	holder.stop()
	if err := errors.Join(t.await("the holder to exit", holder.hasExited), t.awaitBurst(tick)); err != nil {
		return err
	}
	r.deploy = t.outcomeOf(tick)
	for _, replica := range t.replicas {
		log, err := os.ReadFile(replica.log)
		if err != nil {
			return err
		}
		r.lostLeases += strings.Count(string(log), " lease lost ")
	}
	return nil
}

// awaitBurst waits until all jobs have started tick and the replicas are idle, but only until just before the next tick.
func (t *setTrial) awaitBurst(tick time.Time) error {
	const interval = 500 * ms // longer than a run
	end := tick.Add(t.setup.Period - 2*interval)
	err := t.await("the runs", func() bool { return len(t.startsOf(tick).ofJob) == t.setup.Jobs || time.Now().After(end) })
	for isBusy := true; isBusy && err == nil && time.Now().Before(end); {
		before := t.cpuTime()
		retry.Sleep(t.ctx, interval)
		isBusy, err = t.cpuTime()-before > interval/20, t.readEvents()
	}
	return err
}

func (t *setTrial) cpuTime() (sum time.Duration) {
	for _, replica := range t.replicas {
		sum += replica.cpuTime()
	}
	return sum
}

func (t *setTrial) startsOf(tick time.Time) *tickStarts {
	if t.starts[tick.Unix()] == nil {
		t.starts[tick.Unix()] = &tickStarts{ofJob: map[int]int{}, latest: tick}
	}
	return t.starts[tick.Unix()]
}

func (t *setTrial) outcomeOf(tick time.Time) tickOutcome {
	starts := t.startsOf(tick)
	outcome := tickOutcome{lastStart: starts.latest.Sub(tick), never: t.setup.Jobs - len(starts.ofJob)}
	for _, count := range starts.ofJob {
		outcome.twice += min(count-1, 1)
	}
	return outcome
}

// add starts a replica, and waits for one of its events.
func (t *setTrial) add(event string) error {
	setup := t.setup
	setup.Number = len(t.replicas)
	replica, err := startSetReplica(t.ctx, setup, t.fail)
	if err != nil {
		return err
	}
	t.replicas = append(t.replicas, replica)
	return t.await("a replica to be "+event, func() bool { return !replica.events[event].IsZero() })
}

// await reads events until done returns true.
func (t *setTrial) await(what string, done func() bool) error {
	for {
		if err := t.readEvents(); err != nil || done() {
			return err
		}
		if !retry.Sleep(t.ctx, 5*ms) {
			return fmt.Errorf("waiting for %s: %w", what, context.Cause(t.ctx))
		}
	}
}

// readEvents reads the new lines that setProgram.tell has written.
func (t *setTrial) readEvents() error {
	data, err := io.ReadAll(t.events)
	lines := strings.Split(t.unread+string(data), "\n")
	t.unread = lines[len(lines)-1]
	for _, line := range lines[:len(lines)-1] {
		fields := strings.Fields(line)
		number := func(i int) int64 {
			n, _ := strconv.ParseInt(fields[i], 10, 64)
			return n
		}
		event, subject, at := fields[0], int(number(1)), time.Unix(0, number(2))
		if event != eventRun {
			t.replicas[subject].events[event] = at
			continue
		}
		starts := t.startsOf(time.Unix(number(3), 0))
		if starts.ofJob[subject]++; starts.ofJob[subject] == 1 && at.After(starts.latest) {
			starts.latest = at
		}
	}
	return err
}

// close ends the replicas. A killed replica would write no profile.
func (t *setTrial) close() {
	if !t.setup.IsProfiled {
		t.fail(nil)
	}
	for _, replica := range t.replicas {
		replica.stop()
		<-replica.exited
	}
	t.fail(nil)
}
