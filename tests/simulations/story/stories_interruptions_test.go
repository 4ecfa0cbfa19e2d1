package story

import (
	"slices"
	"strings"
	"testing"
	"time"

	"highlander/internal/connect/servererr"
	"highlander/internal/ops/problems"
)

func TestLinkOfTheOnlyHostFlapsAndCausesOneMessage(t *testing.T) {
	hourly := func(id string) Line { return Line{ID: id, Every: 60 * minute, Takes: second} }
	for kind, program := range map[problems.Kind]Program{
		problems.InterruptedOften: {Workers: []Worker{{ID: "mailer"}}},
		problems.Interrupted:      {Crontab: &Crontab{Lines: []Line{hourly("backup"), hourly("report")}}},
	} {
		program.Messages = true
		s := Story{
			Program:  program,
			Replicas: replicasOn("a"),
			Events:   slices.Repeat([]Event{{After: 25 * second, Action: CutOff{For: 18 * second}}}, 5),
			Quiet:    30 * second,
		}
		t.Run(string(kind), func(t *testing.T) {
			playOn(t, []Kind{Notifying}, s, func(t *testing.T, j *Journal) {
				calls := slices.Concat(j.Calls, j.Warnings)
				if len(calls) != 1 || calls[0].Kind != kind || !strings.Contains(calls[0].Text, "on a, which could not reach the server") {
					t.Errorf("--notify was called %d times; want one call that names the host and the cause", len(calls))
				}
			})
		})
	}
}

func TestCleanHandOverAfterRestartsOfTheServerBlamesNoHost(t *testing.T) {
	for _, handOver := range []Action{Restart{}, Request{Verb: Move, ID: "worker"}} {
		t.Run(describe(handOver), func(t *testing.T) {
			restart := Event{After: 30 * second, Action: Refuse{8 * second}}
			playOn(t, servers, incidentOf(placedWorker(prefersA), restart, restart, Event{After: 30 * second, Action: handOver}), expectMessages())
		})
	}
}

// The first messages are about the interruptions. They must not hide the error of the release from --notify.
func TestBrokenReleaseAfterOutagesIsReportedWithItsError(t *testing.T) {
	for name, program := range map[string]Program{
		"crash loop": {Workers: []Worker{{ID: "mailer"}}},
		"failed run": {Jobs: []Job{{ID: "report", Every: 30 * second, Takes: 28 * second}}},
	} {
		program.breakVersion(newVersion)
		outage := Event{After: 25 * second, Action: Refuse{15 * second}}
		deploy := Event{After: 25 * second, Action: Deploy{Version: newVersion, Replicas: 3, MinReady: second}}
		s := incidentOf(program, outage, outage, outage, outage, deploy)
		t.Run(name, func(t *testing.T) {
			playOn(t, []Kind{Notifying}, s, func(t *testing.T, j *Journal) {
				if len(j.Calls) < 2 || isOfFault(j.Calls[0]) || !isOfFault(last(j.Calls)) || last(j.Calls).IsRecovery {
					t.Error("want a call about the interruptions, and then one with the error")
				}
			})
		})
	}
}

func TestIDThatWasNeverHeldOutlastsAServerThatRefusesWrites(t *testing.T) {
	nowhere := Program{Workers: []Worker{{ID: "mailer", Ineligible: hosts}}}
	besideAnother := Program{Workers: slices.Concat(nowhere.Workers, placedWorker(prefersA).Workers)}
	full := Event{After: minute, Action: Block{2 * minute, servererr.Full}}
	for name, s := range map[string]Story{
		"alone":                 incidentOf(nowhere, full),
		"beside another worker": incidentOf(besideAnother, full),
	} {
		t.Run(name, func(t *testing.T) {
			playOn(t, servers, s, func(t *testing.T, j *Journal) {
				for _, m := range slices.Concat(j.Messages, j.Calls) {
					if strings.Contains(m.Text, "removed") || strings.Contains(m.Text, "dropped") {
						t.Errorf("a message is %q", m.Text)
					}
				}
			})
		})
	}
}

func TestSickHostIsNamedBesideOutagesOfTheServer(t *testing.T) {
	cut := Event{After: 20 * second, Action: CutOff{For: 8 * second}}
	restart := func(d time.Duration) Event { return Event{After: 20 * second, Action: Refuse{d}} }
	for name, events := range map[string][]Event{
		"a short one between its cuts": {cut, restart(2 * second), cut},
		"a short one after its cuts":   {cut, cut, restart(2 * second)},
		"two long ones before its cut": {restart(9 * second), restart(9 * second), cut},
	} {
		t.Run(name, func(t *testing.T) {
			playOn(t, servers, incidentOf(placedWorker(prefersA), events...), func(t *testing.T, j *Journal) {
				if calls := slices.Concat(j.Calls, j.Warnings); len(calls) != 1 || !strings.Contains(calls[0].Text, "last on a") {
					t.Errorf("--notify was called %d times; want one call that names the host", len(calls))
				}
			})
		})
	}
}
