package alarm

import (
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"highlander"
)

// cutOff makes this node a standby that has lost its quorum. The function that it returns reconnects the
// node to a cluster in which nothing has changed.
func (p *pager) cutOff() (reconnect func()) {
	before := maps.Clone(p.ids)
	p.observeLease("a#1")
	p.observeLease("")
	p.members, p.pause = []highlander.Member{{Node: p.self, Addr: "10.0.0.2:7946"}}, highlander.Pause{Cause: "b waits for its quorum"}
	p.vacate(p.program.IDs...)
	return func() {
		p.ids, p.pause = before, highlander.Pause{}
		p.observeLease("a#1")
	}
}

func (p *pager) setOffline(is bool) { p.refuses = func(Message) bool { return is } }

func TestNodeThatIsCutOffSaysJustThat(t *testing.T) {
	p := newPager(t, "backup", "sync")
	p.failRun("backup") // the holder reports that
	reconnect := p.cutOff()
	m := p.expect(time.Minute, "backup: cluster does not answer")[0]
	if m.Kind != NoAnswer || !strings.HasSuffix(m.Text, ", b waits for its quorum; the work may be running elsewhere") {
		t.Errorf("the message is %+v", m)
	}
	p.now = p.now.Add(remindAfter)
	p.expect(time.Minute, "Reminder: backup: cluster does not answer")

	reconnect()
	p.expect(time.Minute, "backup: cluster answers again")
}

func TestNodeWithTheLeaseIsNotCutOff(t *testing.T) {
	p := newPager(t, "mailer")
	p.cutOff()
	p.role, p.hasLease = reporter, true
	p.expect(time.Minute, "mailer: no holder")
}

func TestUnsentMessageOfAStandbyIsDroppedIfTheWorkWentOn(t *testing.T) {
	p := newPager(t, "backup", "sync")
	p.failRun("backup") // the holder reports that
	reconnect := p.cutOff()
	p.setOffline(true)
	if p.expect(50 * time.Second); p.attempts == 0 {
		t.Fatal("no message was due")
	}

	reconnect()
	p.setOffline(false)
	if p.expect(time.Hour); len(p.notifications) > 0 {
		t.Errorf("the notification %+v remains", p.notifications[0])
	}
}

func TestUnsentMessageOfAnOutageIsDroppedOnlyIfAnotherNodeHadTakenOver(t *testing.T) {
	for vacantFor, want := range map[time.Duration][]string{
		15 * time.Second: nil,
		45 * time.Second: {"mailer: cluster does not answer", "mailer: cluster answers again"},
	} {
		p := newPager(t, "mailer")
		p.err = errors.New("network is unreachable")
		p.setOffline(true)
		p.expect(vacantFor)
		p.work("mailer")
		p.expect(50*time.Second - vacantFor)

		p.err = nil
		p.observeLease("a#1")
		p.setOffline(false)
		p.expect(time.Hour, want...)
	}
}

func TestLeaseOfASilentHolderDoesNotShowThatTheWorkWentOn(t *testing.T) {
	p := newPager(t, "mailer")
	p.err = errors.New("refused")
	p.setOffline(true)
	p.expect(50 * time.Second)

	p.err, p.members = nil, []highlander.Member{{Node: "a#1", SilentSince: p.now}}
	p.setOffline(false)
	p.expect(20*time.Second, "mailer: cluster does not answer", "mailer: cluster answers again")
}

func TestFalseAlarmDoesNotHideAFailureOnANodeThatTakesCharge(t *testing.T) {
	p := newPager(t, "sync")
	reconnect := p.cutOff()
	p.setOffline(true)
	p.expect(50 * time.Second)

	reconnect()
	p.role = reporter
	p.failRun("sync")
	p.setOffline(false)
	p.expect(time.Minute, "sync: last run failed")
}
