package hooks

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"
)

// shopSum is the IDSum of "shop".
const shopSum = "8d9001d32c6a703d"

// releasedHints has texts as release 0.11 writes them.
var releasedHints = map[string]Hint{
	"":                          {},
	"lone=1":                    {IsLone: true},
	"state=temporary":           {HasTemporaryState: true},
	"notify_fails=true":         {NotifyFails: true},
	"work=serve&for=" + shopSum: {Work: Work{"serve", IDSum("shop")}},

	"of=" + shopSum + "&revision=v2+%26+fix":           {Revision: Revision{Name: "v2 & fix", IDSum: shopSum}},
	"of=" + shopSum + "&passed=1800000000&revision=v2": {Revision: Revision{Name: "v2", IDSum: shopSum, PassedAt: time.Unix(1800000000, 0)}},
	"died=true&failed=1800000000&failures=1&lasted=0&of=" + shopSum + "&revision=v2": {
		Revision: Revision{Name: "v2", IDSum: shopSum, Failures: 1, FailedAt: time.Unix(1800000000, 0), Died: true},
	},
	"failed=1800000000&failures=2&lasted=90&of=" + shopSum + "&retry=1800000015&revision=v2": {
		Revision: Revision{Name: "v2", IDSum: shopSum, Failures: 2, FailedAt: time.Unix(1800000000, 0), RetryAt: time.Unix(1800000015, 0), Lasted: 90 * time.Second},
	},

	"bad=true&crontab=shop+%26+co&digest=bc462b&jobs=2": {Crontab: &CrontabCopy{Name: "shop & co", Jobs: 2, Digest: "bc462b", Bad: true}},
	"crontab=&digest=e3b0c4&jobs=0&stale=true":          {Crontab: &CrontabCopy{Digest: "e3b0c4", Stale: true}},

	"ineligible=no+mount%0Aa%0Ab&ineligible=no+disk%0Ac": {FailedChecks: []FailedCheck{{"a", "no mount"}, {"b", "no mount"}, {"c", "no disk"}}},
	"server_returned=1800000000000-1800000060500":        {ServerReturns: ServerReturns{time.UnixMilli(1800000000000), time.UnixMilli(1800000060500)}},
	"lone=1&notify_fails=true&hosts=1&quorum=2":          {IsLone: true, NotifyFails: true, Hosts: HostCount{Heard: 1, Quorum: 2}},
}

func TestHintKeepsTheFieldsThatTheLastReleaseLacks(t *testing.T) {
	hint := Hint{Program: "example.com/shop", Contested: []string{shopSum, IDSum("mail")}, FolderHangs: true, UpSince: time.UnixMilli(1800000000123), Crontab: &CrontabCopy{Jobs: 1, Unread: "a&b.conf", InCron: `"crontab -e"`}}
	if got := ParseHint(hint.String()); !reflect.DeepEqual(got, hint) {
		t.Errorf("%q is read as %#v", hint, got)
	}
}

func TestHintHasTheTextOfTheLastRelease(t *testing.T) {
	for text, hint := range releasedHints {
		if got := hint.String(); got != text {
			t.Errorf("%#v is written as %q, want %q", hint, got, text)
		}
		for _, text := range []string{text, text + "&later=1", "%&" + text} {
			if got := ParseHint(text); !reflect.DeepEqual(got, hint) {
				t.Errorf("%q is read as %#v, want %#v", text, got, hint)
			}
		}
	}
}

func TestPartsOfAHintKeepTheOrderOfTheirCreation(t *testing.T) {
	n := newHintedNode()
	n.SetIneligible("shop", errors.New("no mount"))
	notify, first, second := n.NewHintPart(), n.NewHintPart(), n.NewHintPart()
	second(Hint{Crontab: &CrontabCopy{Name: "mail", Jobs: 1, Digest: "222222"}})
	first(Hint{Crontab: &CrontabCopy{Name: "shop", Jobs: 2, Digest: "111111"}})
	notify(Hint{NotifyFails: true})

	const want = "notify_fails=true&crontab=shop&digest=111111&jobs=2&crontab=mail&digest=222222&jobs=1&ineligible=no+mount%0Ashop"
	if got := n.published[len(n.published)-1]; got != want {
		t.Errorf("the hint is %q, want %q", got, want)
	}
	if got := ParseHint(want).Crontab; *got != (CrontabCopy{Name: "shop", Jobs: 2, Digest: "111111"}) {
		t.Errorf("the copy is %+v, want the first", got)
	}
}

func TestLongHintLosesTheMiddleOfItsPartsButNoFailedCheck(t *testing.T) {
	n := newHintedNode()
	n.SetIneligible("shop", errors.New("no mount"))
	n.NewHintPart()(Hint{Crontab: &CrontabCopy{Name: strings.Repeat("/", 255), Jobs: 2, Digest: "111111"}})

	want := "crontab=" + strings.Repeat("%2F", 53) + "%2…F" + strings.Repeat("%2F", 106) + "&digest=111111&jobs=2&ineligible=no+mount%0Ashop"
	if got := n.published[len(n.published)-1]; got != want {
		t.Errorf("the hint is %q, want %q", got, want)
	}
	if got := ParseHint(want); got.Crontab != nil || len(got.FailedChecks) != 1 {
		t.Errorf("the hint is read as %#v, want only the failed check", got)
	}
}

func FuzzHintSurvivesARoundTrip(f *testing.F) {
	for text := range releasedHints {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		// The first round trip may group the failed checks, and round a duration that has overflowed.
		want := ParseHint(ParseHint(text).String())
		if got := ParseHint(want.String()); !reflect.DeepEqual(got, want) {
			t.Errorf("%q is read as %#v, want %#v", want, got, want)
		}
	})
}
