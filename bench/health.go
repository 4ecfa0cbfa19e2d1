package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"highlander"
	"highlander/internal/fleet"
)

// A health check of the benchmark fails once, when it finds the file sickFile, and writes the
// time to failedFile.
const checkInterval = 50 * time.Millisecond

func sickFile(id string) string   { return filepath.Join(os.TempDir(), id+".sick") }
func failedFile(id string) string { return filepath.Join(os.TempDir(), id+".failed") }

// runChecked is the library with that health check.
func runChecked(ctx context.Context, url, id string, child highlander.ServiceFunc) error {
	cluster, err := openNode(ctx, url, id)
	if err != nil {
		return err
	}
	defer func() { _ = cluster.Close() }()

	check := func(context.Context) error {
		if os.Remove(sickFile(id)) != nil {
			return nil
		}
		now := strconv.FormatInt(time.Now().UnixNano(), 10)
		return errors.Join(errors.New("sick"), os.WriteFile(failedFile(id), []byte(now), 0o600))
	}
	return highlander.Wrap(cluster, highlander.ChildSpec{ID: id, Service: child}, highlander.WithLogger(quiet),
		highlander.WithHealthCheck(highlander.HealthCheck{Check: check, Interval: checkInterval, Timeout: time.Minute, Retries: 1})).Serve(ctx)
}

// healthFlags are the flags of highlander run for that health check. They need GNU date.
func healthFlags(id string) []string {
	const script = `test -e "$1" || exit 0; rm "$1"; date +%s%N >"$2"; exit 1`
	check, _ := json.Marshal([]string{"sh", "-c", script, "sh", sickFile(id), failedFile(id)}) // strings always encode
	return []string{"--health-cmd", string(check), "--health-interval", checkInterval.String(), "--health-retries", "1"}
}

// failCheck makes the holder's health check fail, and returns the time from then until another
// node runs the child. If no other node waited yet, the child restarts, and it tries again.
func failCheck(ctx context.Context, f *fleet.Fleet, holder *fleet.Node, id string) (time.Duration, error) {
	defer func() { _, _ = os.Remove(sickFile(id)), os.Remove(failedFile(id)) }()
	var moved time.Time
	for moved.IsZero() {
		since := holder.Running[id]
		if err := os.WriteFile(sickFile(id), nil, 0o600); err != nil {
			return 0, err
		}
		err := f.Until(ctx, "the child to start again", func() bool {
			for _, n := range f.Others(holder) {
				moved = cmp.Or(moved, n.Running[id])
			}
			return !moved.IsZero() || holder.Running[id].After(since)
		})
		if err != nil {
			return 0, err
		}
	}

	text, err := os.ReadFile(failedFile(id))
	if err != nil {
		return 0, err
	}
	failed, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("the time of the failed check: %w", err)
	}
	return moved.Sub(time.Unix(0, failed)), nil
}
