package alarm

import (
	"encoding/json"
	"os"
	"reflect"
	"testing"
	"time"

	"highlander"
	"highlander/internal/test/suite"
)

// The files are the checkpoints that "highlander serve --id mailer" of release 0.6 had stored after it had sent
// two warnings, as the only node of a cluster and with a damaged state folder. Never generate them again: they
// stand for the data in users' clusters.
func TestWarningsOfRelease06AreContinued(t *testing.T) {
	for _, test := range []struct {
		file, leaseID string
		ids           []string
		cause, mend   func(*pager)
		end           string
	}{
		{
			file: "warning-of-id-0.6.json", leaseID: "highlander:internal:alarm:2e4330b80641225b", ids: []string{"mailer"},
			cause: func(p *pager) { p.loseStandby("mailer") },
			mend:  func(p *pager) { p.work("mailer") },
			end:   "Warning over: mailer: no standby",
		},
		{
			file: "warning-of-cluster-0.6.json", leaseID: "highlander:internal:warnings:e3b0c44298fc1c14",
			cause: func(p *pager) {
				p.members = []highlander.Member{{Node: "a#1", Warnings: highlander.MemberWarnings{Folder: "damaged"}}}
			},
			mend: func(p *pager) { p.members = nil },
			end:  "Warning over: a: bad state folder",
		},
	} {
		t.Run(test.file, func(t *testing.T) {
			stored, err := os.ReadFile("testdata/" + test.file)
			suite.Must(t, err)
			want := readWarningFields(t, stored)

			p := newPager(t, test.ids...)
			if got := p.program.leaseID(); got != test.leaseID {
				t.Errorf("the record is now stored under %s instead of %s", got, test.leaseID)
			}
			p.now = time.Unix(want[0].Sent, 0)
			test.cause(p)
			p.load(stored)
			p.expect(time.Hour) // the warning is not repeated

			written, _ := p.encode()
			if got := readWarningFields(t, written); !reflect.DeepEqual(got, want) {
				t.Errorf("the rewritten record has %+v, want %+v", got, want)
			}

			test.mend(p)
			if m := p.expect(time.Hour, test.end)[0]; m.Failure.Since.Unix() != want[0].Since {
				t.Errorf("the end has the start time %v, want %v", m.Failure.Since, time.Unix(want[0].Since, 0))
			}
		})
	}
}

// warningFields has the stored fields of a warning, which the last release reads after a rollback.
type warningFields struct {
	ID, Kind, Keys, Group string
	Since, Count, Sent    int64
}

func readWarningFields(t *testing.T, checkpoint []byte) []warningFields {
	t.Helper()
	var r struct{ Warnings []warningFields }
	suite.Must(t, json.Unmarshal(checkpoint, &r))
	return r.Warnings
}
