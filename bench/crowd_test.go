package main

import (
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

func TestCrowdIsMeasured(t *testing.T) {
	servers.Need(t, "redis-server")
	if runtime.GOOS != "linux" {
		t.Skip("the benchmark needs Linux")
	}
	s, err := startRedis()
	suite.Must(t, err)
	defer func() { suite.Must(t, s.close()) }()
	plan := crowdPlan{size: 4, compete: library, second: 20 * ms}

	for want, do := range map[string]func(*crowdTrial) (string, error){
		`^[\d.]+ kB/s for each replica.*; hand-over: [\d.]+ m?s, slowest of \d`: (*crowdTrial).idle,
		`most children at once: 1; lost leases: 0; longest gap: [\d.]*[1-9]`:    (*crowdTrial).deploy,
		`^away for .*; most children at once: 1;.* a hand-over is done \d`:      (*crowdTrial).restart,
	} {
		text, err := plan.figure(do)(t.Context(), s)
		if err != nil || !regexp.MustCompile(want).MatchString(text) {
			t.Errorf("got %q and error %v, want a match for %s", text, err, want)
		}
	}
}

func TestChildLogCountsOverlapsLossesAndGaps(t *testing.T) {
	var log childLog
	a, b, at := &member{}, &member{}, func(second int64) time.Time { return time.Unix(second, 0) }
	log.started(a, at(10))
	log.started(b, at(11))
	log.stopped(a, at(12), true) // b still runs, so no gap begins
	log.stopped(b, at(20), false)
	log.started(a, at(23))
	log.stopped(a, at(24), false)
	log.started(b, at(25))

	if got, want := log.total(), (childCounts{most: 2, lost: 1, longestGap: 3 * time.Second}); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := log.lastGap().length(); got != time.Second {
		t.Errorf("the last gap is %v, want 1s", got)
	}
}

func TestServerIsCalmAfterItsLastBusySecond(t *testing.T) {
	for _, test := range []struct {
		percents []int
		idle     float64
		level    bool
		calm     string
	}{
		{[]int{150, 150, 5, 5, 5, 5, 5, 5}, 0.05, true, "calm after 2 s"},
		{[]int{5, 5, 5, 150, 5, 5, 5}, 0.05, false, "calm after 4 s"},
		{[]int{60, 0, 0, 60, 0, 0, 60}, 0.2, true, "calm after 0 s"},
		{[]int{5, 5, 5, 50, 50, 50}, 0.05, true, "not calm after 6 s"},
		{[]int{140, 140, 140, 140, 140, 140}, 0.05, false, "not calm after 6 s"},
	} {
		curve := loadCurve{{}}
		for _, percent := range test.percents {
			curve = append(curve, cpuSample{curve.last().at.Add(time.Second), curve.last().used + time.Duration(percent)*10*ms})
		}
		if level, calm := curve.isLevel(saturated), curve.describeCalm(test.idle); level != test.level || calm != test.calm {
			t.Errorf("%v: level is %t and the server is %s, want %t and %s", curve, level, calm, test.level, test.calm)
		}
	}
}

func TestLargestCrowdIsMeasuredOnlyOnRequest(t *testing.T) {
	for only, want := range map[string]string{
		"":                 "crowd-30 crowd-100 crowd-300",
		"redis":            "crowd-30 crowd-100 crowd-300",
		"redis/crowd":      "crowd-30 crowd-100 crowd-300",
		"redis/crowd-1000": "crowd-1000",
	} {
		b := &bench{only: strings.Fields(only)}
		var got []string
		for _, m := range idleCrowdRows("crowd", "", libraryCrowd) {
			if b.selects("redis", m) {
				got = append(got, m.name)
			}
		}
		if !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("-only %q selects %q, want %s", only, got, want)
		}
	}
}
