package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/engine"
	"highlander/internal/test/suite"
	"highlander/store"
	"highlander/store/storetest"
)

const (
	crontabName = "shop"

	// These files have the records that writeCrontab leaves with a release, by key. Never generate
	// them again: they stand for the data on users' servers.
	recordsOf03 = "testdata/records-0.3.json"
	recordsOf05 = "testdata/records-0.5.json"
)

// writeCrontab serves a named crontab for the first 150 s of a synctest bubble, and returns the
// records on the server. Each job has two ticks, after which one is paused.
func writeCrontab(t *testing.T) (records map[string]string) {
	server := storetest.NewServer()
	node := openNodeInBubble(t, server)
	stop := serveCrontab(t, node, new(runLog), "kept", "paused", "failing", "old-id", "removed")
	time.Sleep(150 * time.Second)
	must(t, cron.NewClient(node).Pause(t.Context(), crontabName+"/paused"))
	stop()

	server.Edit(func(values map[string]string) { records = maps.Clone(values) })
	maps.DeleteFunc(records, func(key, _ string) bool { return strings.HasPrefix(key, "node/") })
	return records
}

// After a rollback, the last release needs these fields, and recognizes a line by these values.
func TestNamedCrontabKeepsItsFieldsAndDigests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		written := writeCrontab(t)
		for key, want := range readCrontabRecords(t, recordsOf05) {
			if err := checkRecord(written[key], want); err != nil {
				t.Errorf("%s: %v", key, err)
			}
		}
	})
}

// checkRecord checks that a record has the fields of another, and a compatible checkpoint.
func checkRecord(got, want string) error {
	if err := hasFieldsOf(got, want); err != nil {
		return err
	}
	var gotRecord, wantRecord struct{ Data []byte }
	if err := errors.Join(json.Unmarshal([]byte(got), &gotRecord), json.Unmarshal([]byte(want), &wantRecord)); err != nil {
		return err
	}
	gotData, wantData := string(gotRecord.Data), string(wantRecord.Data)

	// A job's state may gain fields. The list of a crontab's jobs and a run's data must be equal.
	if json.Valid(wantRecord.Data) {
		if err := hasFieldsOf(gotData, wantData); err != nil {
			return err
		}
		gotData, wantData = identityOf(gotRecord.Data), identityOf(wantRecord.Data)
	}
	if gotData != wantData {
		return fmt.Errorf("the checkpoint has %q, want %q", gotData, wantData)
	}
	return nil
}

func hasFieldsOf(got, want string) error {
	fields, err := fieldsOf(want)
	if err != nil {
		return err
	}
	return hasFields(got, fields...)
}

// identityOf returns the values in a job's state by which a node recognizes the format and the line.
func identityOf(state []byte) string {
	var identity struct {
		Cron                   int
		Schedule, Zone, Digest string
		Origin                 struct{ Crontab, Command, Words, Parts string }
	}
	if err := json.Unmarshal(state, &identity); err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%+v", identity)
}

func TestNamedCrontabOf03IsContinued(t *testing.T) {
	testNamedCrontabIsContinued(t, recordsOf03, "a#dec840b7544a59cf")
}

func TestNamedCrontabOf05IsContinued(t *testing.T) {
	testNamedCrontabIsContinued(t, recordsOf05, "a#4a18a4fcd3b06563")
}

// testNamedCrontabIsContinued serves an edited crontab on the records that the node writer has left.
func testNamedCrontabIsContinued(t *testing.T, file, writer string) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now().UTC()
		server := storetest.NewServer()
		server.Edit(func(values map[string]string) { maps.Copy(values, readCrontabRecords(t, file)) })
		time.Sleep(4*time.Minute + 10*time.Second) // two ticks pass without a node
		node := openNodeInBubble(t, server)

		stored := inspect(t, node)["failing"].Failure
		want := highlander.Failure{
			Time: start.Add(2 * time.Minute), Node: writer, Tick: start.Add(2 * time.Minute),
			Error: "disk full", ExitCode: 7, InRow: 2, Since: start.Add(time.Minute),
		}
		if stored == nil || *stored != want {
			t.Errorf("the stored failure is read as %+v, want %+v", stored, want)
		}

		runs := new(runLog)
		stop := serveCrontab(t, node, runs, "kept", "paused", "failing", "new-id", "added")
		defer stop()
		time.Sleep(time.Minute)

		// The lines that stay run their latest tick late. A line that the holder took for new would not.
		wantRuns := []string{
			"added 00:05", "failing 00:04", "failing 00:05",
			"kept 00:04 after 00:02", "kept 00:05 after 00:04", "renamed 00:04", "renamed 00:05",
		}
		if got := runs.sorted(); !slices.Equal(got, wantRuns) {
			t.Errorf("the runs are\n%q, want\n%q", got, wantRuns)
		}

		ids := inspect(t, node)
		wantIDs := []string{"added", "failing", "kept", "new-id", "paused", crontabName}
		if got := slices.Sorted(maps.Keys(ids)); !slices.Equal(got, wantIDs) {
			t.Fatalf("the ids are %q, want %q", got, wantIDs)
		}
		for id, want := range map[string]cron.Counts{
			"kept":    {Succeeded: 4, Missed: 1},
			"new-id":  {Succeeded: 4, Missed: 1},
			"failing": {Failed: 4, Missed: 1},
			"paused":  {Succeeded: 2},
		} {
			status, err := cron.DecodeStatus(ids[id].Checkpoint)
			must(t, err)
			if status.Counts != want {
				t.Errorf("%s has the counts %+v, want %+v", id, status.Counts, want)
			}
			if status.Paused != (id == "paused") || !status.Since.Truncate(time.Second).Equal(start) {
				t.Errorf("%s has Paused %t and its first deploy at %v", id, status.Paused, status.Since)
			}
		}
		if f := ids["failing"].Failure; f == nil || f.InRow != 4 || !f.Since.Equal(want.Since) {
			t.Errorf("the failure %+v does not continue the series of %+v", f, want)
		}
	})
}

func readCrontabRecords(t *testing.T, file string) map[string]string {
	t.Helper()
	text, err := os.ReadFile(file)
	must(t, err)
	var values map[string]json.RawMessage
	must(t, json.Unmarshal(text, &values))

	records := map[string]string{}
	for key, value := range values {
		records[key] = string(value)
	}
	return records
}

// openNodeInBubble opens a node whose leases use the time of a synctest bubble.
func openNodeInBubble(t *testing.T, server *storetest.Server) *store.Cluster {
	t.Helper()
	boot := time.Now().Add(-time.Hour)
	clock := func() time.Duration { return time.Since(boot) }
	node, err := store.New(server.Open(), store.Options{Name: "a", Clock: clock, Logger: suite.Logger()})
	must(t, err)
	t.Cleanup(func() { must(t, node.Close()) })
	return node
}

// inspect returns the ids of a cluster, with the crontab's name removed from those of its jobs.
func inspect(t *testing.T, cluster highlander.Cluster) map[string]highlander.IDStatus {
	t.Helper()
	report, err := cluster.Inspect(t.Context())
	must(t, err)
	ids := map[string]highlander.IDStatus{}
	for _, id := range report.IDs {
		ids[strings.TrimPrefix(id.ID, crontabName+"/")] = id
	}
	return ids
}

// serveCrontab serves a named crontab with a job for each id, until stop is called.
func serveCrontab(t *testing.T, cluster highlander.Cluster, runs *runLog, ids ...string) (stop func()) {
	var jobs []engine.Job
	for _, id := range ids {
		command, schedule := id, "* * * * *"
		switch id {
		case "old-id", "new-id":
			command = "renamed"
		case "added": // its first tick differs from the next one of "removed", so it is not an edit of that line
			schedule = "5 * * * *"
		}
		job := cron.Job{ID: id, Schedule: schedule, Zone: time.UTC, Run: func(ctx context.Context) error { return runs.run(ctx, command) }}
		jobs = append(jobs, engine.Job{Job: job, Text: command})
	}
	set := engine.New(cluster, engine.Config{Name: crontabName, Logger: suite.Logger()})
	set.Update(jobs)

	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- set.Serve(ctx) }()
	return func() {
		cancel()
		must(t, <-served)
	}
}

// runLog has a line "COMMAND TICK" for each run. Each run saves its tick in the job's checkpoint,
// and the command "kept" adds "after TICK" with the tick that it has loaded.
type runLog struct {
	mu    sync.Mutex
	lines []string
}

func (l *runLog) run(ctx context.Context, command string) error {
	lease, _ := highlander.FromContext(ctx)
	previous, err := lease.Load(ctx)
	if err != nil {
		return err
	}
	tick := cron.TickOf(ctx).Format("15:04")
	if err := lease.Save(ctx, []byte(tick)); err != nil {
		return err
	}

	entry := command + " " + tick
	if command == "kept" {
		entry += " after " + string(previous)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, entry)
	if command == "failing" {
		return diskFullError{}
	}
	return nil
}

func (l *runLog) sorted() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Sorted(slices.Values(l.lines))
}

type diskFullError struct{}

func (diskFullError) Error() string { return "disk full" }
func (diskFullError) ExitCode() int { return 7 }
