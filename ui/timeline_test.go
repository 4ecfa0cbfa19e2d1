package ui

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander"
)

var epoch = time.Date(2027, 3, 1, 3, 0, 0, 0, time.UTC)

func at(second int) time.Time { return epoch.Add(time.Duration(second) * time.Second) }

func ended(second int, node string, reason highlander.Reason) highlander.LeaseEnd {
	return highlander.LeaseEnd{Time: at(second), Node: node, Reason: reason}
}

func holder(node string, since int) highlander.Holder {
	return highlander.Holder{ID: "x", Node: node, Since: at(since), Next: "z"}
}

// held returns the view of an inspector in which a node holds the id x.
func held(node string, since int, history ...highlander.LeaseEnd) View {
	return ViewOf(highlander.Report{IDs: []highlander.IDStatus{{ID: "x", State: highlander.IDRunning, Holder: holder(node, since), History: history}}})
}

func vacant(history ...highlander.LeaseEnd) View {
	return ViewOf(highlander.Report{IDs: []highlander.IDStatus{{ID: "x", State: highlander.IDVacant, History: history}}})
}

// holders returns the view of a cluster that is no inspector.
func holders(all ...highlander.Holder) View { return View{Holders: all} }

// String returns the spans and then the gaps, such as "a 0-10, b 51-, gap 10-51".
func (t timeline) String() string {
	var parts []string
	add := func(name string, from, until time.Time) {
		part := fmt.Sprintf("%s %v-", name, from.Sub(epoch).Seconds())
		if !until.IsZero() {
			part += fmt.Sprint(until.Sub(epoch).Seconds())
		}
		parts = append(parts, part)
	}
	for _, s := range t.Spans {
		add(s.Node, s.From, s.Until)
	}
	for _, g := range t.Gaps {
		add("gap", g.From, g.Until)
	}
	return strings.Join(parts, ", ")
}

func TestTimelineAndNewsFollowTheHistory(t *testing.T) {
	guess, actual := ended(10, "a", "died"), ended(16, "a", "disconnected")
	const corrected = "x moved from a to b after 41s: a could not reach the server"
	deaths := func(seconds ...int) (history []highlander.LeaseEnd) {
		for _, second := range seconds {
			history = append(history, ended(second, "a", "died"))
		}
		return history
	}

	for name, test := range map[string]struct {
		looks    map[int]View // by second
		timeline string
		news     []string // not checked if nil
	}{
		"an outage between two looks": {
			map[int]View{5: held("a", 0), 60: held("b", 57, actual)},
			"a 0-16, b 57-, gap 16-57", []string{corrected},
		},
		"an outage before the first look": {
			map[int]View{60: held("b", 57, actual)},
			"b 57-, gap 16-57", []string{corrected},
		},
		"a dead holder is listed until its lease expires": {
			map[int]View{20: held("a", 0), 30: vacant(guess)},
			"a 0-10, gap 10-", []string{"x runs nowhere: a died, froze or was cut off"},
		},
		"a correction after the take-over": {
			map[int]View{5: held("a", 0), 40: vacant(guess), 58: held("b", 57, guess), 59: held("b", 57, actual), 60: held("b", 57, actual)},
			"a 0-16, b 57-, gap 16-57", []string{corrected},
		},
		"a correction with the take-over": {
			map[int]View{5: held("a", 0), 40: vacant(guess), 58: held("b", 57, actual)},
			"a 0-16, b 57-, gap 16-57", []string{corrected},
		},
		"a correction by a node that woke after the take-over": {
			map[int]View{5: held("a", 0), 30: held("b", 25, guess), 50: held("b", 25, ended(45, "a", "died"))},
			"a 0-10, b 25-, gap 10-25", nil,
		},
		"a holder that only looked dead": {
			map[int]View{5: held("a", 0), 30: vacant(guess), 40: held("a", 0)},
			"a 0-", []string{"x runs on a"},
		},
		"a lease that nobody saw has no span": {
			map[int]View{5: held("a", 0), 12: vacant(guess), 60: held("c", 50, ended(40, "b", "failed"), guess)},
			"a 0-10, c 50-, gap 10-12, gap 40-50",
			[]string{"x moved from b to c after 10s: b released it after the child failed", "x moved from a to b: a died, froze or was cut off"},
		},
		"an end that is pushed out of the history is not corrected": {
			map[int]View{6: held("a", 5, deaths(5, 4, 3, 2, 1)...), 9: held("a", 8, deaths(7, 5, 4, 3, 2)...)},
			"a 5-7, a 8-, gap 1-1, gap 2-2, gap 3-3, gap 4-4, gap 5-5, gap 7-8", nil,
		},
		"an end that the other side of a netsplit had pushed out is not new": {
			map[int]View{6: held("a", 5, deaths(5, 4, 3, 2, 1)...), 30: vacant(deaths(20, 5, 4, 3, 2)...), 40: held("a", 5, deaths(5, 4, 3, 2, 1)...)},
			"a 5-, gap 1-1, gap 2-2, gap 3-3, gap 4-4", nil,
		},
		"more ends than the history holds": {
			map[int]View{5: held("a", 0), 60: vacant(deaths(50, 40, 30, 20, 15)...)},
			"a 0-5, gap 15-15, gap 20-20, gap 30-30, gap 40-40, gap 50-", nil,
		},
		"without a history, a lease ends when it was last seen": {
			map[int]View{5: holders(holder("a", 0)), 50: holders(), 60: holders(holder("b", 57))},
			"a 0-5, b 57-, gap 50-57", nil,
		},
		"the first holder outlasts a netsplit": {
			map[int]View{
				5: holders(holder("a", 0), holder("b", 3)), 10: holders(holder("a", 0)), 20: holders(),
				60: {Holders: []highlander.Holder{holder("c", 57)}, Gaps: map[string]time.Duration{"x": 41 * time.Second}},
			},
			"a 0-16, b 3-5, c 57-, gap 16-57", []string{"x moved from a to c after 41s: a is gone", "x runs nowhere: a is gone", "x runs on a"},
		},
		"the source knows the gap": {
			map[int]View{5: holders(holder("a", 0)), 50: holders(), 60: {Holders: []highlander.Holder{holder("b", 57)}, Gaps: map[string]time.Duration{"x": 41 * time.Second}}},
			"a 0-16, b 57-, gap 16-57", nil,
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := &message{}
			for second := range 61 {
				if view, found := test.looks[second]; found {
					m.take(at(second), view)
				}
			}

			if got := m.IDs[0].String(); got != test.timeline {
				t.Errorf("the timeline is %q, want %q", got, test.timeline)
			}
			var news []string
			for _, item := range m.News {
				news = append(news, item.Text)
			}
			if test.news != nil && !slices.Equal(news, test.news) {
				t.Errorf("the news is %q, want %q", news, test.news)
			}
		})
	}
}

func TestCorrectionOfManyIDsIsOneLine(t *testing.T) {
	m := &message{}
	for corrected := range 11 {
		var report highlander.Report
		for i := range 10 {
			id := held("b", 57, ended(10, "a", "died")).IDs[0]
			if i < corrected {
				id.History[0] = ended(16, "a", "disconnected")
			}
			id.ID = fmt.Sprint("x", i)
			id.Holder.ID = id.ID
			report.IDs = append(report.IDs, id)
		}
		m.take(at(60+corrected), ViewOf(report))
	}
	if len(m.News) != 1 || m.News[0].Text != "10 ids moved from a to b after 41s: a could not reach the server" {
		t.Errorf("the news is %+v", m.News)
	}
}

func TestHeadline(t *testing.T) {
	netsplit := held("a", 0)
	netsplit.Holders = append(netsplit.Holders, holder("b", 1))
	otherSide := vacant(ended(0, "b", "died"))
	otherSide.Holders = []highlander.Holder{holder("b", 0)}

	for name, test := range map[string]struct {
		view View
		want string
	}{
		"held":                       {held("a", 0), "ok: All work is being done."},
		"vacant":                     {vacant(ended(0, "a", "died")), "error: Work is not being done (x: no holder)."},
		"two holders":                {netsplit, "error: Work is being done twice (x: two holders)."},
		"held beyond a netsplit":     {otherSide, "ok: All work is being done."},
		"no report, held":            {holders(highlander.Holder{ID: "x", Node: "a"}), "ok: Every id has a holder."},
		"no report, the holder left": {holders(), "error: Work is not being done (x: no holder)."},
		"no report, two holders":     {holders(holder("a", 0), holder("b", 1)), "error: Work is being done twice (x: two holders)."},
	} {
		m := &message{}
		m.take(at(1), holders(holder("a", 0)))
		m.fail(errors.New("no route"))
		m.take(at(2), test.view)
		if got := fmt.Sprintf("%s: %s", m.Severity, m.Headline); got != test.want {
			t.Errorf("%s: the headline is %q, want %q", name, got, test.want)
		}
	}
}
