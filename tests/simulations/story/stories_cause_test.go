package story

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"highlander/internal/connect/servererr"
	"highlander/internal/ops/problems"
)

func TestStatusAndMessagesGiveTheCauseOfAnOutage(t *testing.T) {
	program := mailer
	program.Jobs = []Job{{ID: "backup", Every: 2 * minute, Takes: 110 * second}}
	for _, c := range []struct {
		outage          Action
		message, status string
	}{
		{Block{minute, servererr.Slow}, "the server is slow", "found the server slow"},
		{Block{minute, servererr.Full}, "the server is full", "found the server full"},
		{Block{15 * second, servererr.Locked}, "the server was locked", "found the server locked"},
		{Hang{15 * second}, "the server was unreachable", "could not reach the server"},
	} {
		t.Run(describe(c.outage), func(t *testing.T) {
			s := incidentOf(program, Event{After: minute, Aim: Aim{2 * minute, 10 * second}, Action: c.outage})
			s.Quiet = 90 * second
			playOn(t, servers, s, func(t *testing.T, j *Journal) {
				if !slices.ContainsFunc(j.Messages, func(m *Message) bool { return strings.Contains(m.Text, c.message) }) {
					t.Errorf("no message says %q", c.message)
				}
				end := last(j.Snapshots)
				for _, shown := range []string{fmt.Sprint(end.problems()), fmt.Sprint(problems.NewsOf(end.IDs))} {
					if !strings.Contains(shown, c.status) {
						t.Errorf("status shows %s, want %q", shown, c.status)
					}
				}
			})
		})
	}
}
