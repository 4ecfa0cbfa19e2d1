//go:build unix

package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"highlander"
	"highlander/internal/test/suite"
)

// tenants are workers with the options of examples/tenants: many healthy ones, and one that fails
// on every node.
type tenants struct {
	starts, running atomic.Int64 // of the healthy workers
	failingLeases   atomic.Int64
	failingToken    atomic.Uint64
}

const (
	healthyTenants = 20
	failingTenant  = "tenant/failing"
)

func TestIDThatFailsEverywhereMovesNoHealthyID(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	d := deployEmbedded(t)
	var workers tenants
	hosts := []string{"a", "b", "c"}
	for _, host := range hosts {
		workers.serve(t, d.url(host))
	}

	d.await("a", "the healthy ids to be spread", func(ids []highlander.IDStatus) bool {
		healthy := slices.DeleteFunc(ids, func(id highlander.IDStatus) bool { return id.ID == failingTenant })
		loads := []int{heldBy("a", healthy), heldBy("b", healthy), heldBy("c", healthy)}
		slices.Sort(loads)
		return slices.Equal(loads, []int{6, 7, 7}) && workers.running.Load() == healthyTenants
	})

	starts, leases := workers.starts.Load(), workers.failingLeases.Load()
	pollUntil(t, "the failing id to go round twice", func() bool {
		return workers.failingLeases.Load() > leases+2*int64(len(hosts))
	})
	if restarts := workers.starts.Load() - starts; restarts > 0 {
		t.Errorf("healthy workers were restarted %d times", restarts)
	}
}

// serve runs a node for all tenants until the test ends.
func (w *tenants) serve(t *testing.T, url string) {
	t.Helper()
	c, err := highlander.Open(t.Context(), url)
	must(t, err)
	var serving sync.WaitGroup
	t.Cleanup(func() {
		serving.Wait()
		_ = c.Close()
	})

	specs := []highlander.ChildSpec{{ID: failingTenant, Service: highlander.ServiceFunc(w.fail)}}
	for i := range healthyTenants {
		specs = append(specs, highlander.ChildSpec{ID: fmt.Sprint("tenant/", i), Service: highlander.ServiceFunc(w.work)})
	}
	for _, spec := range specs {
		s := highlander.Wrap(c, spec, highlander.WithSpread(), highlander.WithBackoff(30*time.Second), highlander.WithLogger(suite.Logger()))
		serving.Go(func() {
			if err := s.Serve(t.Context()); !errors.Is(err, highlander.ErrShutdown) {
				t.Errorf("%s: %v", spec.ID, err)
			}
		})
	}
}

func (w *tenants) work(ctx context.Context) error {
	w.starts.Add(1)
	w.running.Add(1)
	defer w.running.Add(-1)
	<-ctx.Done()
	return nil
}

// fail keeps the lease long enough for placement to notice it.
func (w *tenants) fail(ctx context.Context) error {
	lease, _ := highlander.FromContext(ctx)
	if w.failingToken.Swap(lease.Token()) != lease.Token() {
		w.failingLeases.Add(1)
	}

	select {
	case <-time.After(2 * time.Second):
	case <-ctx.Done():
	}
	return errors.New("the tenant's database is gone")
}
