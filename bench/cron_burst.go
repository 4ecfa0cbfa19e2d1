package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"highlander/internal/fleet"
)

const burstRounds = 5 // at most

// burst measures a crontab whose lines are all due in the same second, under highlander and
// supercronic.
type burst struct {
	lines int
	sleep time.Duration // of each line
	lead  time.Duration // the least time from the start of the scheduler to the tick
	cpus  float64       // the limit of the scheduler and its commands; 0 is none
}

func burstRows() []measurement {
	return []measurement{
		{name: "burst", title: "200 lines of 2 s", burst: &burst{lines: 200, sleep: 2 * time.Second, lead: 3 * time.Second}},
		{name: "burst-instant", title: "200 lines that end at once", burst: &burst{lines: 200, lead: 3 * time.Second}},
		{name: "burst-limited", title: "200 lines of 2 s on a quarter core", burst: &burst{lines: 200, sleep: 2 * time.Second, lead: 6 * time.Second, cpus: 0.25}},
	}
}

// scheduler is a program that runs a crontab.
type scheduler struct {
	name, program string
	args          []string // the crontab's path follows them
}

func highlanderCron(name, program string) scheduler {
	return scheduler{name: name, program: program, args: []string{"cron", "--id", "burst", "--file"}}
}

// schedulers returns the programs to compare.
func (b *bench) schedulers() []scheduler {
	all := []scheduler{highlanderCron("highlander", b.highlander)}
	if b.baseline != "" {
		all = append(all, highlanderCron("the baseline", b.baseline))
	}
	if _, err := exec.LookPath("supercronic"); err != nil {
		fmt.Fprintln(os.Stderr, "supercronic is not in PATH, so its rows are left out; go install github.com/aptible/supercronic@v0.2.33")
		return all
	}
	return append(all, scheduler{name: "supercronic", program: "supercronic"})
}

// printBurst prints a row for each figure and scheduler. The schedulers take turns, each time in a
// new cluster.
func (b *bench) printBurst(ctx context.Context, m measurement, s *server) error {
	schedulers := b.schedulers()
	results := make([][]burstResult, len(schedulers))
	for round := range min(b.rounds, burstRounds) {
		for i, who := range schedulers {
			result, err := m.burst.round(ctx, who, s.urlOf(strings.ReplaceAll(newIDs(1)[0], "-", "")))
			if err != nil {
				return fmt.Errorf("%s, round %d: %w", who.name, round+1, err)
			}
			results[i] = append(results[i], result)
		}
	}

	for _, f := range m.burst.figures() {
		for i, who := range schedulers {
			if err := b.printRow(fmt.Sprintf("%s, %s: %s", m.title, f.title, who.name), f.cells(results[i])); err != nil {
				return err
			}
		}
	}
	return nil
}

// burstFigure is one row of each scheduler.
type burstFigure struct {
	title string
	cells func(rounds []burstResult) string
}

func (b burst) figures() []burstFigure {
	lastStart := burstFigure{"the last start", summaryOf(func(r burstResult) time.Duration { return r.lastStart }, fleet.Format)}
	if b.cpus > 0 {
		return []burstFigure{{"lines that ran to their end", eachOf(func(r burstResult) int { return r.ended })}, lastStart}
	}
	return []burstFigure{
		lastStart,
		{"CPU time", summaryOf(func(r burstResult) time.Duration { return r.total.CPU }, fleet.Format)},
		{"CPU time without the start-up", summaryOf(func(r burstResult) time.Duration { return r.total.CPU - r.startUp.CPU }, fleet.Format)},
		{"peak memory", summaryOf(func(r burstResult) int64 { return r.total.PeakMemory }, megabytes)},
	}
}

func megabytes(n int64) string { return fmt.Sprint(n/1e6, " MB") }

// summaryOf returns the cells for the median and the maximum of a value.
func summaryOf[R any, T ~int64](value func(R) T, format func(T) string) func([]R) string {
	return func(rounds []R) string {
		var values []T
		for _, r := range rounds {
			values = append(values, value(r))
		}
		return summary(values, format)
	}
}

// eachOf returns the cells for a count, which list every round.
func eachOf[R any](count func(R) int) func([]R) string {
	return func(rounds []R) string {
		var counts []string
		for _, r := range rounds {
			counts = append(counts, strconv.Itoa(count(r)))
		}
		return fmt.Sprintf("%s | | %d", strings.Join(counts, ", "), len(rounds))
	}
}
