package jobset

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// lapsed is a tenure whose lease has ended.
type lapsed struct{ alone }

func (lapsed) lasts() bool { return false }

// openLine returns a term with one open line, which no scheduler serves.
func openLine(t *testing.T, tenure tenure) (*term, *line) {
	term := newTerm(t.Context(), &Set{}, tenure, nil)
	l := newLine(term, nil, func(error) {})
	l.open(same, nil)
	term.lines[same.ID] = l
	return term, l
}

func TestLineTakesNoTickAfterTheLeaseOfItsName(t *testing.T) {
	if _, l := openLine(t, lapsed{}); l.Enter() {
		t.Error("the job may take ticks")
	}
}

func TestClosingWaitsForTheTickThatIsBeingTaken(t *testing.T) {
	for name, closeLine := range map[string]func(*term){
		"reload":    func(t *term) { t.closeAllBut(nil) },
		"hand-over": func(t *term) { t.end(nil) },
	} {
		synctest.Test(t, func(t *testing.T) {
			term, l := openLine(t, alone{})
			if !l.Enter() {
				t.Fatalf("%s: an open line takes no ticks", name)
			}

			var closed atomic.Bool
			go func() {
				closeLine(term)
				closed.Store(true)
			}()
			synctest.Wait()
			if closed.Load() {
				t.Errorf("%s: it has not waited for the job", name)
			}

			l.Leave(false)
			synctest.Wait()
			if !closed.Load() || l.Enter() {
				t.Errorf("%s: the line has not closed", name)
			}
		})
	}
}
