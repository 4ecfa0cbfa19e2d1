package problems

import (
	"fmt"
	"strings"
	"testing"

	"highlander"
)

// successes returns the results of a job whose runs have taken so many seconds.
func successes(seconds ...int) string {
	var results []string
	for i, s := range seconds {
		results = append(results, fmt.Sprintf(`{"t":@%d,"o":"succeeded","a":1,"d":%d}`, -110-i, 1000*s))
	}
	return `,"results":[` + strings.Join(results, ",") + "]"
}

func TestRunThatTakesFarLongerThanUsualIsAWarning(t *testing.T) {
	const tenMinutes = `"run":{"t":@-10,"n":"a#1","a":1}`
	const warning = "run is slow since 2027-03-01 03:02:00 UTC, on a; it usually takes up to "

	for name, c := range map[string]struct{ state, want string }{
		"a job that takes seconds":  {tenMinutes + successes(2, 4, 3), warning + "4s"},
		"a job that takes no time":  {tenMinutes + successes(0, 0, 0), warning + "1s"},
		"a job that takes minutes":  {tenMinutes + successes(110, 100, 90), warning + "1m50s"},
		"a paused job":              {`"paused":true,` + tenMinutes + successes(2, 4, 3), warning + "4s"},
		"an overlapping run":        {`"run":{"t":@-1,"m":true,"a":1},"earlier":[{"t":@-10,"n":"a#1","a":1}]` + successes(2, 4, 3), warning + "4s"},
		"a run of five minutes":     {`"run":{"t":@-5,"n":"a#1","a":1}` + successes(2, 4, 3), ""},
		"a run that started late":   {`"run":{"t":@-10,"l":540000,"n":"a#1","a":1}` + successes(2, 4, 3), ""},
		"a job whose runs vary":     {tenMinutes + successes(2, 4, 120, 3), ""},
		"a job that has run once":   {tenMinutes + successes(2), warning + "2s"},
		"a new job":                 {tenMinutes, ""},
		"a daemon under @reboot":    {`"schedule":"@reboot",` + tenMinutes + successes(2, 4, 3), ""},
		"a job that is not running": {`"next":"@60"` + successes(2, 4, 3), ""},
	} {
		a := Assess(highlander.Report{IDs: []highlander.IDStatus{job(c.state)}}, night)
		if p, _ := a.ProblemOf("x"); p.Text() != c.want || a.Severity() == Error {
			t.Errorf("%s: the severity is %s\ngot  %q\nwant %q", name, a.Severity(), p.Text(), c.want)
		}
	}
}
