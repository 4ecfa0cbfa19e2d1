package highlander

import (
	"slices"
	"sync"
)

// overruns lists the supervised children that hold up a restart, an escalation or a move, because
// they have overrun their time to stop. All supervisors below a singleton share one list, as do
// those between the top of a program and its singletons.
type overruns struct {
	mu   sync.Mutex
	list []overrun
}

type overrun struct {
	run *childRun
	err error // names the child
}

func (o *overruns) add(run *childRun, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.list = slices.DeleteFunc(o.list, func(old overrun) bool { return old.run.hasReturned() })
	o.list = append(o.list, overrun{run, err})
}

// stuck returns an error that names the first of the children that is still running, or nil.
func (o *overruns) stuck() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, child := range o.list {
		if !child.run.hasReturned() {
			return child.err
		}
	}
	return nil
}
