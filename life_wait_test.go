package highlander_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
	"highlander/store/storetest"
)

// volume is what an eligibility check looks at.
type volume struct{ missing atomic.Bool }

func (v *volume) option() highlander.Option {
	return highlander.WithEligibility(highlander.Eligibility{Check: func(context.Context) error {
		if v.missing.Load() {
			return errors.New("not mounted")
		}
		return nil
	}})
}

func TestNodeWaitsOnlyWhileItIsEligible(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl, v := newTimeline(), &volume{}
		v.missing.Store(true)
		r := serve(t, tl, highlander.ChildSpec{Service: untilTold(tl, 0)}, v.option())
		time.Sleep(time.Second)
		for _, missing := range []bool{false, true, false} {
			time.Sleep(time.Minute)
			if v.missing.Load() && r.cluster.tryGrant() != nil {
				t.Fatal("an ineligible node waits for the lease")
			}
			v.missing.Store(missing)
		}
		time.Sleep(time.Minute)
		r.cluster.grant(t)
		tl.mustBe(t, `
			0s ineligible: not mounted
			1m5s eligible
			1m5s waiting
			2m5s ineligible: not mounted
			3m5s eligible
			3m5s waiting
			4m1s acquired #1
			4m1s started #1`)
	})
}

func TestEligibilityIsCheckedBeforeEachStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl, v := newTimeline(), &volume{}
		r := serve(t, tl, highlander.ChildSpec{Service: failsAfter(time.Hour)}, v.option())
		v.missing.Store(true) // between two checks
		r.cluster.grant(t)
		v.missing.Store(false)
		time.Sleep(6 * time.Second)
		r.cluster.grant(t)
		v.missing.Store(true) // does not stop the child
		time.Sleep(2 * time.Hour)
		tl.mustBe(t, `
			0s waiting
			0s acquired #1
			0s ineligible #1: not mounted
			0s release called
			0s released #1
			5s eligible
			5s waiting
			6s acquired #2
			6s started #2
			1h0m6s failed #2: boom
			1h0m6s ineligible #2: not mounted
			1h0m6s release called
			1h0m6s released #2`)
	})
}

func TestLeaseThatEndsDuringTheEligibilityCheckStartsNoChild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		slow := func(context.Context) error {
			time.Sleep(time.Second)
			return nil
		}
		r := serve(t, tl, highlander.ChildSpec{Service: untilTold(tl, 0)}, highlander.WithEligibility(highlander.Eligibility{Check: slow}))
		time.Sleep(time.Second)
		r.cluster.grant(t).lose(highlander.ErrLeaseLost, 0)
		time.Sleep(2 * time.Second)
		tl.mustBe(t, `
			1s waiting
			1s acquired #1
			2s lost #1: lease lost
			2s release called
			3s waiting`)
	})
}

func TestChildThatIsDoneKeepsItsLeaseOnAnIneligibleNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := &volume{}
		r := serve(t, newTimeline(), highlander.ChildSpec{Service: failsAfter(0), Restart: highlander.Temporary}, v.option())
		lease := r.cluster.grant(t)
		v.missing.Store(true)
		lease.lose(highlander.ErrLeaseLost, 0)
		time.Sleep(time.Minute)
		r.cluster.grant(t)
		mustBeIn(t, r.Singleton, highlander.Done)
	})
}

func TestIneligibleNodeNoticesThatItsClusterWasClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := highlandertest.New().Node("a")
		time.AfterFunc(time.Minute, func() { _ = node.Close() })
		err := highlander.Run(t.Context(), node, "job", fails, highlander.WithEligibility(highlander.Eligibility{Check: fails}))
		mustMatch(t, err, highlander.ErrClosed)
	})
}

func TestMaxWait(t *testing.T) {
	const s = time.Second
	for name, test := range map[string]struct {
		wait       time.Duration
		heldFor    time.Duration // by another node
		outage     time.Duration // of the server
		ineligible bool
		want       error
		after      time.Duration // at least, and less than a second more
	}{
		"zero, and the id is free":          {},
		"zero, and the server is slow":      {outage: 2 * s, after: 2 * s},
		"zero, and the id is held":          {heldFor: time.Hour, want: highlander.ErrHeld},
		"the id becomes free in time":       {wait: time.Minute, heldFor: 30 * s, after: 29 * s},
		"the id stays held":                 {wait: time.Minute, heldFor: time.Hour, want: highlander.ErrHeld, after: time.Minute},
		"zero, and this node is ineligible": {ineligible: true, want: highlander.ErrIneligible},
		"this node stays ineligible":        {wait: 7 * s, ineligible: true, want: highlander.ErrIneligible, after: 7 * s},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server, v := storetest.NewServer(), &volume{}
				v.missing.Store(test.ineligible)
				if test.heldFor > 0 {
					other, ended := storeNode(t, server.Open()), make(chan error)
					go func() { ended <- highlander.Run(t.Context(), other, "job", failsAfter(test.heldFor)) }()
					t.Cleanup(func() { <-ended })
					time.Sleep(s)
				}
				time.AfterFunc(test.outage, server.Hang())

				start, ran := time.Now(), false
				err := highlander.Run(t.Context(), storeNode(t, server.Open()), "job", func(context.Context) error {
					ran = true
					return nil
				}, highlander.WithMaxWait(test.wait), v.option())

				if !errors.Is(err, test.want) || errors.Is(err, highlander.ErrShutdown) || ran != (test.want == nil) {
					t.Errorf("Run returned %v, want %v; the job ran: %v", err, test.want, ran)
				}
				if took := time.Since(start); took < test.after || took >= test.after+s {
					t.Errorf("Run returned after %v, want %v", took, test.after)
				}
			})
		})
	}
}

func TestMaxWaitDoesNotTakeItsOwnNodeForAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		r := newRig(tl, highlander.ChildSpec{Service: untilTold(tl, 0)}, highlander.WithMaxWait(0))
		r.cluster.lookup = someoneWaits // the record names this node before Acquire returns
		r.start(t)
		time.Sleep(time.Second)
		r.cluster.grant(t)
		mustBeIn(t, r.Singleton, highlander.Running)
	})
}

func TestMaxWaitRefusesOtherCallsOfTheSameProcess(t *testing.T) {
	for wait, wantRuns := range map[time.Duration]int{0: 1, 25 * time.Second: 3} {
		runTime := max(wait*2/5, time.Millisecond) // a short run is over before the next look at the holder
		synctest.Test(t, func(t *testing.T) {
			inMemory := highlandertest.New().Node("a")
			for _, node := range []highlander.Cluster{inMemory, inMemory, struct{ highlander.Cluster }{inMemory}, storeNode(t, storetest.NewServer().Open())} {
				results := make(chan error)
				for range 10 {
					go func() {
						results <- highlander.Run(t.Context(), node, "job", failsAfter(runTime), highlander.WithMaxWait(wait))
					}()
				}

				runs := 0
				for range 10 {
					if err := <-results; errors.Is(err, errBoom) {
						runs++
					} else {
						mustMatch(t, err, highlander.ErrHeld)
					}
				}
				if runs != wantRuns {
					t.Errorf("on a %T, %d calls that wait for %v have run, want %d", node, runs, wait, wantRuns)
				}
			}
		})
	}
}
