package main

import (
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/servers"
)

func TestRunsAreCounted(t *testing.T) {
	const runs = "start 9\nstart 10\nend 10\nstart 11\nstart 13\nstart 13\nend 13\nend 13\n"
	if got, want := countRuns(runs, 10, 14), "5 ticks: 2 did not run, 1 interrupted, 1 started twice"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLatencyIsThatOfTheLastRunAfterTheDeploy(t *testing.T) {
	starts := make(chan runStart, 5)
	for i, second := range []int64{1, 2, 2, 3, 3} {
		starts <- runStart{tick: time.Unix(second, 0), late: time.Duration(i)}
	}
	times, err := tickLatency{jobs: 2, ticks: 1, period: time.Second}.collect(t.Context(), starts)
	if err != nil || len(times) != 1 || times[0] != 4 {
		t.Errorf("times %v, error %v", times, err)
	}
}

func TestStartsOfASetAreCounted(t *testing.T) {
	const events = "run 0 10100000000 10\nrun 1 10300000000 10\nrun 0 10900000000 10\nrun 2 20000000000 20\nrun 3 104"
	trial := setTrial{setup: setSetup{Jobs: 5}, events: strings.NewReader(events), starts: map[int64]*tickStarts{}}
	err := trial.readEvents()
	if got, want := trial.outcomeOf(time.Unix(10, 0)), (tickOutcome{lastStart: 300 * ms, twice: 1, never: 3}); err != nil || got != want {
		t.Errorf("got %+v and the error %v, want %+v", got, err, want)
	}
}

func TestTicksAreCountedThroughRestarts(t *testing.T) {
	servers.Need(t, "redis-server")
	t.Parallel()
	*restarts = 1
	s, err := startRedis()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.close() }()

	for _, who := range []string{cronLibrary, gocronLocker} {
		text, err := countThroughRestarts(who)(t.Context(), s)
		if err != nil || !regexp.MustCompile(`^1 restarts, \d+ ticks: `).MatchString(text) {
			t.Errorf("%s: %q, error %v", who, text, err)
		}
	}
}

func TestSetIsMeasuredThroughADeploy(t *testing.T) {
	servers.Need(t, "redis-server")
	t.Parallel()
	s, err := startRedis()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.close() }()

	r, err := jobSet{who: cronLibrary, jobs: 10, period: 10 * time.Second}.round(t.Context(), s.url, "set")
	if err != nil || r.burst.never+r.deploy.never > 0 || r.burst.lastStart <= 0 || r.takeOver <= 0 || r.peakMemory[1] == 0 {
		t.Errorf("got %+v and the error %v", r, err)
	}
}

func TestFootprintIncludesChildren(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the benchmark needs Linux")
	}
	child := exec.CommandContext(t.Context(), "sleep", "60")
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = child.Wait() })

	if f := footprintOf(os.Getpid()); f.guards == 0 || f.pss < 1e6 || f.pageTables == 0 {
		t.Errorf("this process and its children take %+v", f)
	}
}

func TestBurstIsToldByItsCommands(t *testing.T) {
	const reports = "2030-01-01T12:00:01,500000000+00:00\nend\n2030-01-01T12:00:00,250000000+00:00\n"
	got := countReports(reports, time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC))
	if want := (burstResult{started: 2, ended: 1, lastStart: 1500 * ms}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
