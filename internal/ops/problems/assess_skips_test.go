package problems

import (
	"fmt"
	"strings"
	"testing"

	"highlander"
)

// resultsOf returns a result for each letter, the newest first, a minute apart: r is a run, s a skipped
// tick, t a skipped trigger and m a missed tick.
func resultsOf(letters string) string {
	fields := map[rune]string{
		'r': `"o":"succeeded","n":"a#1","a":1,"d":60420`, 's': `"o":"skipped","c":1`, 't': `"o":"skipped","m":true`, 'm': `"o":"missed","c":1`,
	}
	var results []string
	for i, letter := range letters {
		results = append(results, fmt.Sprintf(`{"t":@%d,%s}`, -1-i, fields[letter]))
	}
	return `"results":[` + strings.Join(results, ",") + "]"
}

func TestJobThatKeepsSkippingTicksIsAWarning(t *testing.T) {
	const going = `"run":{"t":@-2,"n":"b#1","a":1},`
	const awaitsRetry = `"run":{"t":@-2,"n":"b#1","a":1,"o":"failed","e":"boom","d":61000},`
	const warning, remedy = "keeps skipping ticks, last for the run of 2027-03-01 ", "; use --overlap, a --timeout or a longer interval"

	for name, c := range map[string]struct{ state, want string }{
		"every other tick":     {resultsOf("rsrs"), warning + "03:11:00 UTC on a, which took 1m0.4s" + remedy},
		"during a run":         {going + resultsOf("srs"), warning + "03:10:00 UTC on b, which is still going" + remedy},
		"before a retry":       {awaitsRetry + resultsOf("srs"), warning + "03:10:00 UTC on b, which took 1m1s" + remedy},
		"a retry, and no skip": {awaitsRetry + resultsOf("rs"), "failed recently at 2027-03-01 03:11:01 UTC, on b, and will be tried again: boom"},
		"now and then":         {resultsOf("rrsrrs"), warning + "03:10:00 UTC on a, which took 1m0.4s" + remedy},
		"it has stopped":       {resultsOf("rrrrsrs"), ""},
		"an edit since":        {`"set_at":@-1,` + resultsOf("rsrs"), ""},
		"an edit in vain":      {`"set_at":@-5,` + resultsOf("rsrsrs"), warning + "03:11:00 UTC on a, which took 1m0.4s" + remedy},
		"one slow run":         {resultsOf("rsrr"), ""},
		"one, and an outage":   {resultsOf("rsmsr"), ""},
		"triggers during runs": {resultsOf("rtrt"), ""},
		"a pause":              {`"paused":true,` + resultsOf("rsrs"), "paused, no tick runs until highlander cron resume"},
		"a missed tick":        {resultsOf("mrsrs"), "last tick missed at 2027-03-01 03:11:00 UTC, no node could start it in time"},
		"overlapping runs at their limit": {
			going + `"earlier":[{"t":@-3,"n":"b#1","a":1}],` + resultsOf("s"),
			warning + "03:09:00 UTC on b, which is still going; use a --timeout or a longer interval",
		},
		"overlapping runs that end in a row": {
			going + `"earlier":[{"t":@-3,"a":1}],` + resultsOf("rrrrrrs"),
			warning + "03:06:00 UTC on a, which took 1m0.4s; use a --timeout or a longer interval",
		},
		"overlapping runs, and no skip": {going + `"earlier":[{"t":@-3,"a":1}],` + resultsOf("rr"), ""},
		"overlapping runs": {
			going + `"earlier":[{"t":@-3,"a":1}],` + resultsOf("rsrs"),
			warning + "03:11:00 UTC on a, which took 1m0.4s; use a --timeout or a longer interval",
		},
	} {
		p, _ := Assess(highlander.Report{IDs: []highlander.IDStatus{job(c.state)}}, night).ProblemOf("x")
		if p.Text() != c.want || p.Kind == SkipsTicks && p.Severity != Warning {
			t.Errorf("%s: the severity is %s\ngot  %q\nwant %q", name, p.Severity, p.Text(), c.want)
		}
	}
}
