package alarm

import (
	"slices"
	"testing"
	"time"

	"highlander"
)

// interrupt records that the holder of each id has lost its lease and got it back.
func (b *bench) interrupt(ids ...string) {
	for _, id := range ids {
		status := b.ids[id]
		end := highlander.LeaseEnd{Time: b.now, Node: status.Holder.Node, Reason: highlander.ReasonDisconnected}
		status.History = slices.Insert(status.History, 0, end)
		b.ids[id] = status
	}
}

func TestInterruptionsCauseOneMessageInAnyRhythm(t *testing.T) {
	p := newPager(t, "mailer")
	p.hasLease = true
	for range 2 {
		p.interrupt("mailer")
		p.expect(20 * time.Second)
	}
	p.interrupt("mailer")
	p.expect(interval, "mailer: keeps being interrupted")

	for _, pause := range []time.Duration{time.Minute, 9 * time.Minute, interval, interval, interval, 9 * time.Minute} {
		p.interrupt("mailer")
		p.expect(pause)
	}
	p.expect(time.Hour, "mailer: recovered")
}

func TestJobsThatReturnOneByOneShareTheWarningOfInterruptions(t *testing.T) {
	jobs := jobIDs(20)
	p := newPager(t, jobs...)
	for _, id := range jobs {
		p.setCheckpoint(id, `{"cron":1,"last":"2001-01-01T00:00:00Z"}`)
	}
	for range 2 {
		p.interrupt(jobs...)
		p.expect(20 * time.Second)
	}
	p.interrupt(jobs[0])
	p.expect(interval, "Warning: job000: interrupted repeatedly")

	for _, id := range jobs[1:] {
		p.interrupt(id)
		p.expect(interval)
	}
	p.expect(time.Hour, "Warning over: job000: interrupted repeatedly")
}

func TestMessageAboutInterruptionsWaitsAMomentForTheStandbys(t *testing.T) {
	p := newPager(t, "mailer")
	p.hasLease = true
	for range 3 {
		p.expect(20 * time.Second)
		p.interrupt("mailer")
	}
	mailer := p.ids["mailer"]
	mailer.Holder.Since = p.now
	p.ids["mailer"] = mailer
	p.expect(2 * interval)
	p.expect(interval, "mailer: keeps being interrupted")
}
