package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"highlander/internal/fleet"
	"highlander/internal/test/cgroups"
)

// slowRow is something that happens to a server on a bad day.
type slowRow struct {
	name, title string
	crontab     bool // the nodes also serve the jobs
	do          func(*slowTrial) (string, error)
}

var (
	slowRoundTrip = slowRow{"round-trip", "round trips of 300 ms", true, delayed(roundTrips, 300*ms)}
	slowCommit    = slowRow{"commit", "commits of 0.5 s", true, delayed(commits, 500*ms)}
	slowLock      = slowRow{"lock", "a table lock of 30 s", false, blocked((*slowTrial).lock)}
	slowHang      = slowRow{"hang", "a hang of 30 s", false, blocked((*slowTrial).hang)}
	slowOverload  = slowRow{"overload", "30 s after an overload", false, (*slowTrial).overload}
	slowFull      = slowRow{"full", "a full server stalls for 4.5 s", false, (*slowTrial).full}

	roundTripLimit = slowRow{"round-trip", "longest round trip", true, longest(roundTrips)}
	commitLimit    = slowRow{"commit", "longest commit", true, longest(commits)}
)

// slowPlan says who competes on which server.
type slowPlan struct {
	start        func(*slowServer) error
	peer         fleet.Peer // nil for highlander
	prefix, with string     // for the names and titles of a peer's rows
}

// slowRows returns the rows on a slow server for a cluster.
func slowRows(cluster string) []measurement {
	plan := slowPlan{start: slowServers[cluster]}
	common := []slowRow{slowRoundTrip, slowHang, slowOverload, slowFull}
	faults, limits := common, []slowRow{roundTripLimit}
	switch cluster {
	case "postgres", "pgbouncer":
		faults, limits = append(faults, slowLock, slowCommit), append(limits, commitLimit)
	case "mysql":
		faults = append(faults, slowLock)
	}
	rows := append(plan.rows("slow", faults, 3, 30), plan.rows("slow-limits", limits, 3, 12, 30)...)

	switch cluster {
	case "postgres":
		plan.peer, plan.prefix, plan.with = pollLock, "lock-", " with an advisory lock"
	case "kubernetes":
		plan.peer, plan.prefix, plan.with = elect, "client-go-", " with `leaderelection`"
	default:
		return rows
	}
	return append(rows, plan.rows("slow", common, 3, 30)...)
}

func (p slowPlan) rows(series string, rows []slowRow, sizes ...int) (all []measurement) {
	for _, row := range rows {
		for _, size := range sizes {
			all = append(all, measurement{
				name:   fmt.Sprintf("%s%s-%s-%d", p.prefix, series, row.name, size),
				series: p.prefix + series,
				title:  fmt.Sprintf("%s, %d nodes%s", row.title, size, p.with),
				alone:  func(ctx context.Context) (string, error) { return p.try(ctx, row, size) },
			})
		}
	}
	return all
}

// delay prepares to slow something down, and returns a function that sets by how much.
type delay func(*slowTrial) (set func(time.Duration), err error)

func roundTrips(t *slowTrial) (func(time.Duration), error) {
	return func(d time.Duration) {
		for _, proxy := range t.proxies {
			proxy.SetRoundTrip(d)
		}
	}, nil
}

func commits(t *slowTrial) (func(time.Duration), error) { return t.server.addReplica() }

// delayed counts stops and runs during six ticks with a delay.
func delayed(prepare delay, d time.Duration) func(*slowTrial) (string, error) {
	const ticks = 6
	return func(t *slowTrial) (string, error) {
		set, err := prepare(t)
		if err != nil {
			return "", err
		}
		set(d)
		defer set(0)
		runs, latest := t.watchTicks(ticks)
		if t.jobs == nil {
			return t.describeStops(), nil
		}
		return fmt.Sprintf("%s; runs: %d of %d, up to %.1f s late; %s", t.describeStops(), runs, ticks*slowJobs, latest.Seconds(), t.describeLogins()), nil
	}
}

// longest raises a delay after every three ticks, until the child is stopped.
func longest(prepare delay) func(*slowTrial) (string, error) {
	const ticks = 3
	return func(t *slowTrial) (string, error) {
		set, err := prepare(t)
		if err != nil {
			return "", err
		}
		defer set(0)
		var survived, complete time.Duration
		end := "nothing longer was tried"
		for _, d := range []time.Duration{200 * ms, 300 * ms, 500 * ms, 750 * ms, 1000 * ms, 1500 * ms, 2000 * ms, 3000 * ms} {
			set(d)
			runs, _ := t.watchTicks(ticks)
			t.log.Info("bench: a step has ended", "delay", d, "runs", runs)
			if t.children.total().lost > 0 {
				end = fmt.Sprint("a stop at ", d)
				break
			}
			if runs == ticks*slowJobs && complete == survived {
				complete = d
			}
			survived = d
		}
		return fmt.Sprintf("no stop up to %v; every tick runs up to %v; %s", survived, complete, end), nil
	}
}

// blocked counts the logins during a fault of 30 s and the 15 s after it.
func blocked(fault func(*slowTrial, time.Duration) error) func(*slowTrial) (string, error) {
	return func(t *slowTrial) (string, error) {
		if err := fault(t, 30*time.Second); err != nil {
			return "", err
		}
		end := time.Now()
		t.sleep(15 * time.Second)
		logins := t.describeLogins()
		t.awaitChild()
		return logins + "; " + t.describeReturn(end), nil
	}
}

// overload limits the server to twice the CPU time that it uses, and blocks it for 10 s.
func (t *slowTrial) overload() (_ string, err error) {
	before, err := t.load()
	if err != nil {
		return "", err
	}
	quota := max(2*before, 0.01) // the least that a cgroup allows
	limit, err := cgroups.LimitCPU(quota)
	if err != nil {
		return "", fmt.Errorf("create a cgroup: %w", err)
	}
	defer func() { err = errors.Join(err, limit.Close()) }()
	for _, pid := range t.server.process.PIDs() {
		if err := limit.Add(pid); err != nil {
			return "", err
		}
		for _, child := range childPIDs(pid) {
			_ = limit.Add(child) // it may have ended
		}
	}

	block := t.hang
	if t.server.lock != nil && t.peer == nil {
		block = t.lock
	}
	if err := block(10 * time.Second); err != nil {
		return "", err
	}
	end := time.Now()
	t.sleep(30 * time.Second)
	t.takeLogins()
	after, err := t.load()
	return fmt.Sprintf("logins in %v: %d; load: %.1f %% of a core, %.1f %% before, quota %.1f %%; %s",
		loadWindow, sum(t.takeLogins()), 100*after, 100*before, 100*quota, t.describeReturn(end)), err
}

// full stalls a server that accepts no new connection. The proxies do that, because freezing its
// processes can take seconds on a busy machine.
func (t *slowTrial) full() (string, error) {
	if err := t.server.fill(); err != nil {
		return "", err
	}
	for _, proxy := range t.proxies {
		proxy.Stall(4500 * ms)
	}
	t.sleep(25 * time.Second)
	return t.describeStops() + "; " + t.describeLogins(), nil
}

func (t *slowTrial) describeStops() string { return fmt.Sprint("stops: ", t.children.total().lost) }

func (t *slowTrial) describeLogins() string {
	logins := t.takeLogins()
	return fmt.Sprintf("logins for each node: most %d, mean %.1f", slices.Max(logins), float64(sum(logins))/float64(len(logins)))
}

// describeReturn says how long after the end of a fault the child started for the last time.
func (t *slowTrial) describeReturn(end time.Time) string {
	switch last := t.children.lastGap(); {
	case last.begin.IsZero():
		return t.describeStops()
	case last.end.IsZero():
		return fmt.Sprintf("%s; not back after %.0f s", t.describeStops(), time.Since(end).Seconds())
	default:
		return fmt.Sprintf("%s; back after %.1f s", t.describeStops(), max(0, last.end.Sub(end)).Seconds())
	}
}

func sum(values []int) (total int) {
	for _, v := range values {
		total += v
	}
	return total
}
