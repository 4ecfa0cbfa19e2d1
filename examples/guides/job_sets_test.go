package guides

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander/cron"
	"highlander/cron/jobset"
	"highlander/highlandertest"
)

func TestACustomerIsBilledEachDayUntilItIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the clock starts on 1 January 2000
		var mu sync.Mutex
		var customers []cron.Job // in place of the table
		var billed []string
		list := func(context.Context) ([]cron.Job, error) {
			mu.Lock()
			defer mu.Unlock()
			return customers, nil
		}
		bill := func(ctx context.Context) error {
			mu.Lock()
			defer mu.Unlock()
			billed = append(billed, cron.TickOf(ctx).Format(time.DateOnly))
			return nil
		}

		invoices := jobset.Wrap(highlandertest.New().Node("a"), jobset.Set{ID: "invoice", List: list})
		go func() { _ = invoices.Serve(t.Context()) }()
		storeAndWait := func(d time.Duration, jobs ...cron.Job) {
			mu.Lock()
			customers = jobs
			mu.Unlock()
			if err := invoices.Refresh(t.Context()); err != nil {
				t.Fatal(err)
			}
			synctest.Sleep(d)
		}

		storeAndWait(48*time.Hour, cron.Job{ID: "42", Schedule: "0 6 * * *", Run: bill})
		storeAndWait(24 * time.Hour) // the customer is deleted
		if want := []string{"2000-01-01", "2000-01-02"}; !slices.Equal(billed, want) {
			t.Errorf("the invoices are of %v, want %v", billed, want)
		}
	})
}
