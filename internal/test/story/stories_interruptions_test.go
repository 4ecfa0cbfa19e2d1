package story

import (
	"slices"
	"strings"
	"testing"

	"highlander/internal/ops/problems"
)

func TestLinkOfTheOnlyHostFlapsAndCausesOneMessage(t *testing.T) {
	hourly := func(id string) Line { return Line{Job: Job{Child: Child{ID: id}, Every: 60 * minute, Takes: second}} }
	for kind, program := range map[problems.Kind]Program{
		problems.InterruptedOften: {Workers: []Worker{{Child: Child{ID: "mailer"}}}},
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
