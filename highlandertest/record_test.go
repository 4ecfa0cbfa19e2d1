package highlandertest_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
)

func (cl *claimant) save(t *testing.T, data string, want error) {
	t.Helper()
	cl.state()
	if err := cl.lease.Save(t.Context(), []byte(data)); !errors.Is(err, want) {
		t.Errorf("Save of %q returns %v, want %v", data, err, want)
	}
}

func (cl *claimant) mustLoad(t *testing.T, want string) {
	t.Helper()
	cl.must(t, "holds")
	if data, err := cl.lease.Load(t.Context()); err != nil || string(data) != want {
		t.Fatalf("Load returns %q, %v, want %q", data, err, want)
	}
}

func (cl *claimant) release(t *testing.T) {
	t.Helper()
	cl.must(t, "holds")
	if err := cl.lease.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func TestEachSideHasItsOwnCheckpointAndTheSurvivorsWins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := highlandertest.New()
		all := claims(t, c, "a", "b", "c")
		all["a"].save(t, "before", nil)

		c.Partition([]string{"a"})
		all["b"].mustLoad(t, "before")
		all["b"].save(t, "of b", nil)
		all["a"].mustLoad(t, "before")
		all["a"].save(t, "of a, and newer", nil)

		c.Heal()
		all["a"].save(t, "too late", highlander.ErrConflict)
		all["b"].release(t)
		all["c"].mustLoad(t, "of b")
	})
}

func TestCheckpointOutlastsAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := highlandertest.New()
		claims(t, c, "a")["a"].save(t, "of a", nil)
		c.Crash("a")
		claims(t, c, "b")["b"].mustLoad(t, "of a")
	})
}

func TestSaveOfAnUnreachableHolderWaitsAndThenFails(t *testing.T) {
	for name, test := range map[string]struct {
		harm func(c *highlandertest.Cluster, name string)
		end  func(c *highlandertest.Cluster, node highlander.Cluster)
		want error
	}{
		"frozen":  {(*highlandertest.Cluster).Freeze, func(c *highlandertest.Cluster, _ highlander.Cluster) { c.Unfreeze("a") }, highlander.ErrConflict},
		"crashed": {(*highlandertest.Cluster).Crash, func(_ *highlandertest.Cluster, a highlander.Cluster) { _ = a.Close() }, highlander.ErrLeaseLost},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := highlandertest.New()
				a, all := c.Node("a"), claims(t, c, "a", "b")
				all["a"].save(t, "first", nil)
				test.harm(c, "a")
				saved := make(chan error, 1)
				go func() { saved <- all["a"].lease.Save(t.Context(), []byte("stale")) }()

				all["b"].mustLoad(t, "first")
				all["b"].release(t)
				if time.Sleep(time.Hour); len(saved) > 0 {
					t.Fatalf("Save has returned %v", <-saved)
				}
				test.end(c, a)
				if err := <-saved; !errors.Is(err, test.want) {
					t.Errorf("Save returns %v, want %v", err, test.want)
				}
				claims(t, c, "c")["c"].mustLoad(t, "first")
			})
		})
	}
}

func TestSaveWorksUntilTheLeaseHasExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := highlandertest.New()
		a := claim(t, c.Node("a"), highlander.AcquireOptions{StopWithin: time.Minute})
		c.Expire("worker")
		a.save(t, "while it stops", nil)
		time.Sleep(time.Minute)
		a.save(t, "too late", highlander.ErrLeaseLost)
		claims(t, c, "b")["b"].mustLoad(t, "while it stops")
	})
}

func TestHistoryTellsWhoDiedAndWhen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, start := highlandertest.New(), time.Now()
		expect := func(want string) {
			t.Helper()
			synctest.Wait()
			report, err := c.Node("observer").Inspect(t.Context())
			if err != nil || len(report.IDs) != 1 {
				t.Fatalf("Inspect returns %+v, %v", report, err)
			}
			got := string(report.IDs[0].State)
			for _, end := range report.IDs[0].History {
				got += fmt.Sprintf(", %s %s at %v", end.Node, end.Reason, end.Time.Sub(start))
			}
			if got != want {
				t.Errorf("the report shows %q, want %q", got, want)
			}
		}

		claims(t, c, "a")
		c.Freeze("a")
		expect("vacant, a#1 died at 0s")
		c.Unfreeze("a")
		expect("running")

		claims(t, c, "b")
		time.Sleep(time.Second)
		_ = c.Node("a").Close()
		time.Sleep(time.Second)
		c.Crash("b")
		time.Sleep(time.Hour)
		expect("vacant, b#1 died at 2s, a#1 stopped at 1s")
		claims(t, c, "c")
		expect("running, b#1 died at 2s, a#1 stopped at 1s")
	})
}
