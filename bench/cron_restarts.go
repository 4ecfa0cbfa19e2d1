package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/base/retry"
	"highlander/internal/fleet"
)

// Who serves a scheduled job.
const (
	cronLibrary  = "package cron"
	gocronLocker = "gocron with a Redis locker"
)

var restarts = flag.Int("restarts", 100, "how many rolling restarts the rows cron-restarts make")

// countRestarts returns the row that counts the ticks of a peer through rolling restarts.
func countRestarts(name, who string) measurement {
	return measurement{name: "cron-restarts", title: "a tick a second through rolling restarts, with " + name, figure: countThroughRestarts(who)}
}

// runTime is how long a run of the job takes.
const runTime = 300 * ms

func runsFile(id string) string { return filepath.Join(os.TempDir(), id+".runs") }

// recordRun is the job. It writes down its start, and its end unless ctx ends first.
func recordRun(ctx context.Context, id string, tick time.Time) error {
	file, err := os.OpenFile(runsFile(id), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(file, "start", tick.Unix())
	if err == nil && retry.Sleep(ctx, runTime) {
		_, err = fmt.Fprintln(file, "end", tick.Unix())
	}
	return errors.Join(err, file.Close())
}

// whileServing runs child, which tells the parent that this replica is up, until serve returns.
func whileServing(child highlander.ServiceFunc, serve func() error) error {
	up, down := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() {
		defer down()
		served <- serve()
	}()
	return errors.Join(child(up), <-served)
}

func serveCron(ctx context.Context, url, id string, child highlander.ServiceFunc) error {
	cluster, err := openServer(url, "")
	if err != nil {
		return err
	}
	defer func() { _ = cluster.Close() }()
	job := cron.Job{ID: id, Schedule: "@every 1s", Logger: quiet}
	job.Run = func(ctx context.Context) error { return recordRun(ctx, id, cron.TickOf(ctx)) }
	return whileServing(child, func() error { return cron.Wrap(cluster, job).Serve(ctx) })
}

// countThroughRestarts replaces three replicas one after the other, again and again.
func countThroughRestarts(who string) figure {
	return func(ctx context.Context, s *server) (string, error) {
		id := newIDs(1)[0]
		defer func() { _ = os.Remove(runsFile(id)) }()
		f := fleet.New(fleet.Setup{URL: s.url, Peer: who})
		defer f.Close()

		fill := func() error {
			if err := f.Fill(ctx, 3, id); err != nil {
				return err
			}
			return f.Until(ctx, "three replicas", func() bool { return len(f.Holders(id)) == 3 })
		}
		if err := errors.Join(fill(), f.During(ctx, 2*time.Second)); err != nil {
			return "", err
		}

		from := time.Now()
		for range 3 * *restarts {
			oldest := f.Nodes[0]
			f.Stop(oldest)
			stopped := f.Until(ctx, "a replica to stop", func() bool { return len(oldest.Running) == 0 })
			if err := errors.Join(stopped, fill(), f.During(ctx, rand.N(time.Second))); err != nil {
				return "", err
			}
		}
		until := time.Now()
		if err := f.During(ctx, 2*time.Second); err != nil { // the last run ends
			return "", err
		}

		runs, err := os.ReadFile(runsFile(id))
		return fmt.Sprintf("%d restarts, %s", *restarts, countRuns(string(runs), from.Unix(), until.Unix())), err
	}
}

// countRuns says what became of the ticks of some seconds.
func countRuns(runs string, first, last int64) string {
	starts, ends := map[int64]int{}, map[int64]int{}
	for line := range strings.Lines(runs) {
		var event string
		var tick int64
		switch _, err := fmt.Sscan(line, &event, &tick); {
		case err != nil || tick < first || tick > last:
		case event == "start":
			starts[tick]++
		default:
			ends[tick]++
		}
	}

	var interrupted, twice int
	for tick := range starts {
		interrupted += starts[tick] - ends[tick]
		twice += min(starts[tick]-1, 1)
	}
	ticks := int(last - first + 1)
	return fmt.Sprintf("%d ticks: %d did not run, %d interrupted, %d started twice", ticks, ticks-len(starts), interrupted, twice)
}
