package leasing

import (
	"fmt"
	"testing"
	"time"
)

// manyWitnesses begins a script in which a runs the child, b is its heir, and 20 more nodes wait. Then a dies.
func manyWitnesses(t *testing.T) (s *script, heir *actor, others []*actor) {
	s, a, b := begin(t)
	for i := range 20 {
		others = append(others, s.start(fmt.Sprint("n", i)))
		others[i].wants()
	}
	s.advance(time.Second)
	a.childReturns()
	a.frozen = true
	return s, b, others
}

func (a *actor) witness(dead string, ahead int) {
	a.Advance(a.clock())
	a.HandleNodeDeath(dead, ahead, Death{At: a.timeOfDay()})
}

func TestOnlyWitnessOfADeathWaitsForNoOtherNode(t *testing.T) {
	for i := range 3 {
		s, _, others := manyWitnesses(t)
		others[i].witness("a", 0)
		s.advance(turnTime - time.Millisecond)
		s.expect("b")
	}
}

func TestWitnessesOfADeathTakeTurnsAfterTheHeir(t *testing.T) {
	s, heir, others := manyWitnesses(t)
	others[0].witness("a", 1)
	s.advance(turnTime - time.Millisecond)
	s.expect("")

	heir.witness("a", 2)
	s.advance(turnTime - time.Millisecond)
	s.expect("b")
}
