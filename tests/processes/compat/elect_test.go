//go:build unix

package compat

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/servers"
)

// maxYes is the longest valid_ms of the last release, and so the longest that it waits for a killed leader.
const maxYes = time.Second

func TestLeaderAnswersStay(t *testing.T) {
	forEachRelease(t, func(t *testing.T, r *release) {
		m := newMigration(t, "embedded", r, r)
		leader := r.startSidecar(t, m.fromURL)
		yes := leader.awaitYes(t)
		if yes.ID != jobID || yes.Node == "" || yes.Holder != yes.Node || yes.validFor() <= 0 || yes.validFor() > maxYes {
			t.Errorf("the leader answers %+v", yes)
		}

		standby := r.startSidecar(t, m.toURL)
		eventually(t, "the standby names the holder", func() error {
			no, err := standby.ask()
			if want := (answer{ID: jobID, Node: no.Node, Holder: yes.Node}); err == nil && no != want {
				return fmt.Errorf("got %+v, want %+v", no, want)
			}
			return err
		})
		eventually(t, "routes", func() error {
			_, err := get(leader.addr, "/holder", http.StatusOK)
			return errors.Join(err, checkRoutes(leader.addr, standby.addr), checkMetrics(r, leader.addr, nil))
		})

		for _, s := range []sidecar{standby, leader} {
			if got := s.stop(t, syscall.SIGTERM); got != 0 {
				t.Errorf("exit code %d after SIGTERM, want 0", got)
			}
		}
	})
}

// The first leader notes a clean release in the checkpoint. The second has to replace that note, or
// the third would not wait for the last yes of the second, which is killed.
func TestLeadersOfTwoReleasesDoNotOverlap(t *testing.T) {
	forEachMigration(t, func(t *testing.T, m *migration) {
		leader := m.from.startSidecar(t, m.fromURL)
		for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
			leader.awaitYes(t)
			next := m.to.startSidecar(t, m.toURL)
			eventually(t, "the next sidecar waits", m.checkStandby)

			last := leader.awaitYes(t)
			must(t, leader.cmd.Process.Signal(signal))
			first := next.awaitYes(t)
			if overlap := last.sent.Add(last.validFor()).Sub(first.received); overlap > 0 {
				t.Errorf("%s leads %v before the last yes of %s expires", m.to.name, overlap, m.from.name)
			}
			if first.token <= last.token {
				t.Errorf("token %d of %s follows %d of %s", first.token, m.to.name, last.token, m.from.name)
			}

			leader.wait(t)
			leader, m = next, m.back()
		}
	})
}

// sidecar is a running "highlander elect".
type sidecar struct {
	*process
	addr string
}

func (r *release) startSidecar(t *testing.T, url string) sidecar {
	t.Helper()
	addr := servers.FreeAddr()
	return sidecar{r.start(t, "elect", "--id", jobID, "--cluster", url, "--http", addr), addr}
}

// answer is the body of GET /leader.
type answer struct {
	ID, Node, Holder, Token string
	Leader                  bool
	ValidMS                 int64 `json:"valid_ms"`
}

func (a answer) validFor() time.Duration { return time.Duration(a.ValidMS) * time.Millisecond }

// ask returns the sidecar's answer. Every answer must have all fields.
func (s sidecar) ask() (a answer, err error) {
	text, err := get(s.addr, "/leader", http.StatusOK)
	if err != nil {
		return a, err
	}
	if err := hasFields(text, "id string", "leader bool", "node string", "holder string", "token string", "valid_ms float64"); err != nil {
		return a, err
	}
	err = json.Unmarshal([]byte(text), &a)
	return a, err
}

// timedYes is a positive answer with the times of its request.
type timedYes struct {
	answer
	token          uint64
	sent, received time.Time
}

func (s sidecar) awaitYes(t *testing.T) (yes timedYes) {
	t.Helper()
	eventually(t, "a yes", func() (err error) {
		yes.sent = time.Now()
		if yes.answer, err = s.ask(); err != nil {
			return err
		}
		yes.received = time.Now()
		if !yes.Leader {
			return fmt.Errorf("got %+v", yes.answer)
		}
		yes.token, err = strconv.ParseUint(yes.Token, 10, 64)
		return err
	})
	return yes
}
