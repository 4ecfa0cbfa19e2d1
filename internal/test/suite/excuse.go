package suite

import (
	"fmt"
	"slices"
	"sync/atomic"
)

// Excuse is a documented reason why one event does not violate a safety rule. Each checker declares its
// excuses in one file, and docs/design/tests.md lists them by name.
type Excuse struct {
	name string
	uses atomic.Int64
}

// excuses are those of this test binary.
var excuses []*Excuse

// NewExcuse declares an excuse. Call it in the declaration of a package's variable, with a string literal.
func NewExcuse(name string) *Excuse {
	e := &Excuse{name: name}
	excuses = append(excuses, e)
	return e
}

// If returns applies, and counts a use if that is true. Call it only for an event that would otherwise be a
// violation.
func (e *Excuse) If(applies bool) bool {
	if applies {
		e.uses.Add(1)
	}
	return applies
}

// Use counts a use of an excuse that was chosen earlier. It returns false if e is nil.
func (e *Excuse) Use() bool { return e != nil && e.If(true) }

// PrintExcuses prints how often each excuse was used, unless none was. Call it at the end of TestMain. The go
// command shows the output with -v, after a failure, or if it is given no package.
func PrintExcuses() {
	if !slices.ContainsFunc(excuses, func(e *Excuse) bool { return e.uses.Load() > 0 }) {
		return
	}
	fmt.Println("excused events:")
	for _, e := range excuses {
		fmt.Printf("%8d  %s\n", e.uses.Load(), e.name)
	}
}
