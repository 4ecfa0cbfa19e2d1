package coordinator

import (
	"fmt"
	"testing"
	"time"

	"highlander/internal/placement"
)

func TestWhichEndsCountAsDeathsOfAHost(t *testing.T) {
	for name, test := range map[string]struct {
		host   string
		apart  time.Duration
		clean  bool
		deaths int
	}{
		"processes that die together": {host: "b", apart: 2 * sec, deaths: 1},
		"separate deaths":             {host: "b", apart: time.Minute, deaths: 3},
		"old deaths":                  {host: "b", apart: placement.FlapMemory},
		"clean shutdowns":             {host: "b", apart: time.Minute, clean: true},
		"another host":                {host: "c", apart: time.Minute},
	} {
		var now time.Duration
		m := newMembers(Peer{Name: "a"}, now)
		for i := range 3 {
			p := m.markListed(Peer{Name: fmt.Sprint(test.host, "#", i)}, now)
			if test.clean {
				m.markLeft(p.Name)
			}
			m.markEnded(p.Name, now)
			now += test.apart
		}
		if got := m.learn(Peer{Name: "b#new"}, now).hostDeaths; got != test.deaths {
			t.Errorf("%s: %d deaths, want %d", name, got, test.deaths)
		}
	}
}

func TestLateNewsOfANodeThatHasLeftDoesNotListItsFolder(t *testing.T) {
	migration := Peer{Name: "b#1", Born: 2, Folder: "folder"}
	for name, lateNews := range map[string]func(*Node){
		"from memberlist": func(n *Node) { n.Listed(migration) },
		"a greeting":      func(n *Node) { n.Heard(migration, n.Clock()) },
	} {
		n := New(Peer{Name: "a#1", Born: 1}, 0, PeerTimeout)
		n.Heard(migration, 0)
		n.Left(migration.Name)
		if lateNews(n); len(n.Members()) > 1 {
			t.Errorf("%s: the node is a member again", name)
		}
		n.Refused(migration.Name, false)
		if folders := n.otherFolders(); len(folders) > 0 {
			t.Errorf("%s: a restart would wait for %v", name, folders)
		}
	}
}

func TestOnlyAGreetingFromAfterItsEndBringsANodeBack(t *testing.T) {
	n, other := New(Peer{Name: "a#1", Born: 1}, 0, PeerTimeout), Peer{Name: "b#1", Born: 2}
	n.Listed(other)
	sentAt := n.Clock()
	n.Advance(ms)
	n.Refused(other.Name, false)
	n.Advance(2 * ms)

	if n.Listed(other); !n.HasEnded(other.Name) {
		t.Error("a report of memberlist has brought the node back")
	}
	if n.Heard(other, sentAt); !n.HasEnded(other.Name) {
		t.Error("a greeting that was in flight has brought the node back")
	}
	if n.Heard(other, n.Clock()); n.HasEnded(other.Name) {
		t.Error("a new greeting has not brought the node back")
	}
}
