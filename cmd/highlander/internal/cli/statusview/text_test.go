package statusview

import (
	"strings"
	"testing"
	"time"

	"highlander"
)

func TestMain(m *testing.M) {
	time.Local = time.UTC // the expected texts name the zone
	m.Run()
}

func TestStatusTables(t *testing.T) {
	at := time.Date(2027, 3, 1, 3, 12, 0, 0, time.UTC)
	v := New(highlander.Report{
		Members: []highlander.Member{{Node: "a#1", Since: at}, {Node: "b#1", Since: at}},
		IDs: []highlander.IDStatus{
			{ID: "api", State: "running", Holder: highlander.Holder{Node: "a#1", Token: 7, Since: at, Next: "b#1"}, Priority: at.UnixMilli(), NextPriority: 5},
			{ID: "mailer", State: "vacant", History: []highlander.LeaseEnd{{Time: at, Node: "m1#1", Reason: "died"}}},
			{ID: "report", State: "finished", Holder: highlander.Holder{Node: "a#1", Token: 9, Since: at, Meta: "\x1b[2J"}},
		},
	}, at)
	v.Server = "redis://db"

	const want = `redis://db

Work is not being done (mailer: no holder).

PROBLEMS
mailer: no holder since 2027-03-01 03:12:00 UTC, last on m1, which died, froze or was cut off

WHAT HAPPENED
2027-03-01 03:12:00 UTC  mailer runs nowhere: m1#1 died, froze or was cut off

NODES (2)  SINCE                    RELEASE  IDS
a#1        2027-03-01 03:12:00 UTC  -        2
b#1        2027-03-01 03:12:00 UTC  -        0

ID (3)  HOLDER  TOKEN  SINCE                    NEXT  PRIORITY        STATE                   META
api     a#1     7      2027-03-01 03:12:00 UTC  b#1   newest, next 5
mailer  -       -      2027-03-01 03:12:00 UTC  -                     no holder (died on m1)
report  a#1     9      2027-03-01 03:12:00 UTC  -                     finished                \x1b[2J
`
	var got strings.Builder
	for line := range strings.Lines(v.Text()) {
		got.WriteString(strings.TrimRight(line, " \n") + "\n")
	}
	if got.String() != want {
		t.Errorf("got\n%s\nwant\n%s", got.String(), want)
	}
}
