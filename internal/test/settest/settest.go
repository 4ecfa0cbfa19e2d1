// Package settest serves a set of jobs for the tests of the interfaces that show it.
package settest

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"

	"highlander"
	"highlander/cron"
	"highlander/cron/jobset"
)

// Invoices is the set "invoice". Its hourly jobs have the ids "000", "001" and so on.
type Invoices struct {
	*jobset.Scheduler
	Jobs      atomic.Int64 // the length of the list
	FailsFrom atomic.Int64 // the number of the first job whose runs fail
}

// Serve serves the set until the test ends.
func Serve(t *testing.T, c highlander.Cluster, jobs, failsFrom int64) *Invoices {
	set := new(Invoices)
	set.Jobs.Store(jobs)
	set.FailsFrom.Store(failsFrom)
	set.Scheduler = jobset.Wrap(c, jobset.Set{ID: "invoice", List: set.list, Logger: slog.New(slog.DiscardHandler)})
	var serving sync.WaitGroup
	serving.Go(func() { _ = set.Serve(t.Context()) }) // the test notices a set that is not served
	t.Cleanup(serving.Wait)
	return set
}

func (s *Invoices) list(context.Context) (jobs []cron.Job, _ error) {
	for i := range s.Jobs.Load() {
		jobs = append(jobs, cron.Job{ID: fmt.Sprintf("%03d", i), Schedule: "@hourly", Run: func(context.Context) error {
			if i >= s.FailsFrom.Load() {
				return fmt.Errorf("card %d was declined", i)
			}
			return nil
		}})
	}
	return jobs, nil
}
