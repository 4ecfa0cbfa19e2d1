package cron

import (
	"testing"
	"time"

	"highlander/internal/crontab/cronline"
)

func TestOnlyAPauseOutlastsAForgottenID(t *testing.T) {
	now := time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC)
	job := func(change func(m *stateMachine)) string {
		m := newTestStateMachine(t, Job{Schedule: "@daily"}, now)
		change(m)
		data, err := m.encode()
		must(t, err)
		return string(data)
	}
	plain := job(func(*stateMachine) {})

	for name, c := range map[string]struct {
		checkpoint string
		want       bool
	}{
		"job":                      {plain, false},
		"paused job":               {job(func(m *stateMachine) { m.pause(now, 0) }), true},
		"job paused until a time":  {job(func(m *stateMachine) { m.pause(now, milliOf(now.Add(time.Hour))) }), true},
		"resumed job":              {job(func(m *stateMachine) { m.pause(now, 0); m.endPause(now) }), false},
		"job of a paused crontab":  {job(func(m *stateMachine) { m.followPauses(now, cronline.Pause{IsOn: true}) }), false},
		"job of a newer format":    {job(func(m *stateMachine) { m.Format++ }), true},
		"damaged job":              {plain[:len(plain)/2], true},
		"crontab":                  {cronline.Header + "hash", false},
		"paused crontab":           {string(cronline.Pause{IsOn: true}.AppendTo([]byte(cronline.Header))), true},
		"crontab of a newer kind":  {"crontab 2\n", true},
		"no checkpoint":            {"", false},
		"cursor of a program":      {"42", false},
		"JSON object of a program": {`{"paused":true}`, false},
	} {
		if got := cronline.MayHavePause([]byte(c.checkpoint)); got != c.want {
			t.Errorf("%s: MayHavePause(%q) is %t", name, c.checkpoint, got)
		}
	}
}
