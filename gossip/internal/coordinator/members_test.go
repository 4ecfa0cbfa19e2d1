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
		if got := m.learn(Peer{Name: "b#new"}, now).flaps; got != test.deaths {
			t.Errorf("%s: %d deaths, want %d", name, got, test.deaths)
		}
	}
}
