package problems

import (
	"slices"
	"testing"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

func TestInterruptions(t *testing.T) {
	const cut, died, noQuorum = highlander.ReasonDisconnected, highlander.ReasonDied, highlander.ReasonNoQuorum
	onA := func(reason highlander.Reason, minutes ...int) (history []highlander.LeaseEnd) {
		for _, m := range minutes {
			history = append(history, ended(m, "a#1", reason))
		}
		return history
	}
	heldBy := func(node string, history ...highlander.LeaseEnd) highlander.IDStatus {
		return running("x", node, "c#1", history...)
	}
	idleJob := job(`"next":"@1"`)
	idleJob.History = onA(cut, 0, -1, -2)
	afterDeaths := heldBy("a#1", onA(died, -7, -8, -9)...)
	afterDeaths.Holder.Since = minute(-7)
	afterNetsplit := heldBy("b#1", ended(-5, "a#1", cut), ended(-11, "a#1", died))
	afterNetsplit.History[1].OverlapSince = minute(-12)
	alone := running("x", "b#1", "", onA(cut, -1, -2)...)
	alone.Holder.Since = minute(-1)
	members := []highlander.Member{{Node: "b#1", Since: minute(-60)}, {Node: "reconnected#1", Since: night.Add(-time.Second)}}
	for node, at := range map[string]time.Time{"a#2": night, "shared#1": night, "earlier#1": minute(-1), "later#1": minute(1)} {
		members = append(members, highlander.Member{Node: node, Since: minute(-60), Hint: hooks.Hint{ServerReturns: hooks.ServerReturns{First: at, Last: at}}.String()})
	}
	members = append(members, highlander.Member{Node: "again#1", Since: minute(-60), Hint: hooks.Hint{ServerReturns: hooks.ServerReturns{First: minute(-1), Last: minute(1)}}.String()})
	members = append(members, highlander.Member{Node: "witnessed#1", Since: minute(-60)})
	resumed := func(node, next string, history ...highlander.LeaseEnd) highlander.IDStatus {
		id := running("x", node, next, history...)
		id.Holder.Since = night
		return id
	}
	locked := onA(cut, 0, -1, -2)
	locked[0].Server = "locked"

	for name, c := range map[string]struct {
		id   highlander.IDStatus
		want string
	}{
		"a child that cannot move": {
			heldBy("a#1", onA(cut, 0, -1, -2)...),
			"keeps being interrupted since 2027-03-01 03:10:00 UTC, last on a, which could not reach the server",
		},
		"a child that is interrupted wherever it runs": {
			heldBy("a#1", ended(0, "c#1", noQuorum), ended(-1, "b#1", noQuorum), ended(-2, "a#1", noQuorum)),
			"keeps being interrupted since 2027-03-01 03:10:00 UTC, last on c, which lost its quorum",
		},
		"a child that has left the bad host": {
			heldBy("b#1", append(onA(highlander.ReasonMoved, 0), onA(cut, 0, -1, -2)...)...),
			"interrupted repeatedly at 2027-03-01 03:12:00 UTC, last on a, which could not reach the server; now on b",
		},
		"a child that has left a host that froze twice": {
			heldBy("b#1", onA(died, -1, -2)...),
			"interrupted repeatedly at 2027-03-01 03:11:00 UTC, last on a, which died, froze or was cut off; now on b",
		},
		"a child without a standby": {
			alone,
			"interrupted repeatedly at 2027-03-01 03:11:00 UTC, last on a, which could not reach the server; now on b; no other node would take over",
		},
		"a holder that is back before its standbys": {
			running("x", "a#1", "", onA(cut, 0, -1, -2)...),
			"keeps being interrupted since 2027-03-01 03:10:00 UTC, last on a, which could not reach the server",
		},
		"three restarts of the server": {
			resumed("a#1", "shared#1", onA(cut, 0, -1, -2)...),
			"keeps being interrupted since 2027-03-01 03:10:00 UTC, as the server was away for all nodes",
		},
		"three locks": {
			resumed("a#1", "shared#1", locked...),
			"keeps being interrupted since 2027-03-01 03:10:00 UTC, as the server was locked for all nodes",
		},
		"a bad link after an earlier outage of the server": {
			resumed("a#1", "earlier#1", onA(cut, 0, -1, -2)...),
			"keeps being interrupted since 2027-03-01 03:10:00 UTC, last on a, which could not reach the server",
		},
		"a bad link of two processes on one host": {
			resumed("a#1", "a#2", onA(cut, 0, -1, -2)...),
			"keeps being interrupted since 2027-03-01 03:10:00 UTC, last on a, which could not reach the server",
		},
		"a bad host, and then a stall of the server": {
			resumed("later#1", "c#1", onA(cut, 0, -1)...),
			"interrupted repeatedly at 2027-03-01 03:12:00 UTC, last on a, which could not reach the server; now on later",
		},
		"two outages of the server, and then a stall": {resumed("again#1", "c#1", onA(cut, 0, -1)...), ""},
		"two bad links, and a witness": {
			resumed("witnessed#1", "shared#1", ended(0, "witnessed#1", cut), ended(-1, "witnessed#1", cut), ended(-2, "witnessed#1", cut)),
			"keeps being interrupted since 2027-03-01 03:10:00 UTC, last on witnessed, which could not reach the server",
		},
		"a slow rhythm": {
			heldBy("a#1", onA(cut, -9, -18, -27)...),
			"interrupted repeatedly at 2027-03-01 03:03:00 UTC, last on a, which could not reach the server",
		},
		"a job between its runs": {
			idleJob,
			"interrupted repeatedly at 2027-03-01 03:12:00 UTC, last on a, which could not reach the server",
		},
		"no holder":                   {vacant("x", onA(cut, 0, -1, -2)...), "no holder since 2027-03-01 03:12:00 UTC, last on a, which could not reach the server"},
		"ten minutes later":           {heldBy("a#1", onA(cut, -10, -11, -12)...), ""},
		"outages that are far apart":  {heldBy("a#1", onA(cut, 0, -1, -11)...), ""},
		"one outage":                  {heldBy("b#1", onA(cut, 0)...), ""},
		"two restarts of the server":  {heldBy("a#1", onA(cut, 0, -1)...), ""},
		"the same, with a new holder": {heldBy("reconnected#1", onA(cut, 0, -1)...), ""},
		"the same, and then a reboot": {heldBy("b#1", append(onA(highlander.ReasonStopped, 0), onA(cut, -1, -2)...)...), ""},
		"the same, and then a move":   {resumed("earlier#1", "c#1", append(onA(highlander.ReasonMoved, 0), onA(cut, -1, -2)...)...), ""},
		"deploys and moves":           {heldBy("b#1", append(onA(highlander.ReasonStopped, 0, 0, 0), onA(highlander.ReasonMoved, -1, -1)...)...), ""},
		"deploys that kill":           {heldBy("b#1", ended(0, "a#2", died), ended(-1, "a#1", died), ended(-2, "c#1", cut)), ""},
		"a crash loop that has ended": {afterDeaths, ""},
		"the end of a second child":   {afterNetsplit, ""},
	} {
		isOther := func(m highlander.Member) bool { return m.Node != c.id.Holder.Node && m.Node != c.id.Holder.Next }
		got, _ := Assess(highlander.Report{Members: slices.DeleteFunc(slices.Clone(members), isOther), IDs: []highlander.IDStatus{c.id}}, night.Add(time.Second)).ProblemOf("x")
		if got.Text() != c.want {
			t.Errorf("%s: got %q, want %q", name, got.Text(), c.want)
		}
	}
}
