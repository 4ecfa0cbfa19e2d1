package store_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"highlander"
	"highlander/internal/test/suite"
	"highlander/store"
)

// tenants are spread workers on three replicas. They all fail while their database is down.
type tenants struct {
	*fleet
	replicas []*replica
	moves    atomic.Int64

	mu       sync.Mutex
	database context.Context // ends when it goes down
	stop     context.CancelFunc
}

const tenantCount = 30

func startTenants(f *fleet) *tenants {
	ts := &tenants{fleet: f}
	ts.startDatabase()
	var workers sync.WaitGroup
	for i := range 3 {
		r := f.start(fmt.Sprint("node", i), highlander.Placement{})
		ts.replicas = append(ts.replicas, r)
		for _, id := range numbered(0, tenantCount) {
			workers.Go(func() {
				if err := highlander.Serve(f.Context(), r, id, ts.work, highlander.WithSpread(), highlander.WithLogger(suite.Logger())); err != nil {
					f.Error(err)
				}
			})
		}
	}
	f.Cleanup(workers.Wait)

	time.Sleep(2 * time.Minute)
	ts.expectEven()
	ts.moves.Store(0)
	return ts
}

func (ts *tenants) startDatabase() {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.database, ts.stop = context.WithCancel(context.Background())
}

func (ts *tenants) work(ctx context.Context) error {
	ts.mu.Lock()
	database := ts.database
	ts.mu.Unlock()

	select {
	case <-database.Done():
		return errors.New("the database is down")
	case <-ctx.Done():
	}
	if errors.Is(context.Cause(ctx), highlander.ErrMoved) {
		ts.moves.Add(1)
	}
	return nil
}

// outage takes the server down with the database. The first replica reconnects before the others.
func (ts *tenants) outage(meanwhile func()) {
	allow := ts.server.Refuse(errors.New("connection refused"))
	ts.stop()
	time.Sleep(20 * time.Second)
	meanwhile()
	ts.startDatabase()

	for _, r := range ts.replicas[1:] {
		time.AfterFunc(time.Second, r.client.CutSend())
	}
	allow()
}

func (ts *tenants) expectEven() {
	ts.Helper()
	ts.fleet.expectEven(ts.replicas[0], 3, tenantCount, 0)
}

func (ts *tenants) expectNoMovesAfterProbation() {
	ts.Helper()
	time.Sleep(6 * time.Minute)
	if moves := ts.moves.Load(); moves > 0 {
		ts.Errorf("%d workers have moved", moves)
	}
}

func TestSpreadWorkersThatFailInAnOutageReturnToTheirNodes(t *testing.T) {
	inFleet(t, func(f *fleet) {
		ts := startTenants(f)
		for range 2 { // the second outage finds them on probation
			ts.outage(func() {})
			time.Sleep(10 * time.Second)
			ts.expectEven()
		}
		ts.expectNoMovesAfterProbation()
	})
}

func TestSpreadWorkersReturnToTheirNodesWhenTheServerHasLostItsData(t *testing.T) {
	inFleet(t, func(f *fleet) {
		ts := startTenants(f)
		ts.outage(func() {
			f.server.Edit(func(values map[string]string) { clear(values) })
			f.server.FailOver()
		})
		time.Sleep(2 * store.DefaultTTL)
		ts.expectEven()
		ts.expectNoMovesAfterProbation()
	})
}

// Every node has failed with every id, so none takes its share while it goes last.
func TestSpreadWorkersThatFailTogetherAreEvenAfterTenMinutes(t *testing.T) {
	suite.NeedCI(t) // its idle hour is slow
	inFleet(t, func(f *fleet) {
		ts := startTenants(f)
		time.Sleep(time.Hour) // a failure is no longer blamed on the moves of the start
		ts.stop()
		time.Sleep(20 * time.Second)
		ts.startDatabase()

		time.Sleep(11 * time.Minute)
		ts.expectEven()
	})
}
