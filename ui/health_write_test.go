package ui_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/internal/test/suite"
	"highlander/store"
	"highlander/store/storetest"
	"highlander/ui"
)

// login is a store that may only read until mayWrite is set.
type login struct {
	store.Store
	mayWrite  atomic.Bool
	mayCreate bool         // even without mayWrite
	writes    atomic.Int64 // including the refused ones
}

func (l *login) Swap(ctx context.Context, records ...store.Record) error {
	updates := slices.ContainsFunc(records, func(r store.Record) bool { return r.Revision != "" })
	if l.writes.Add(1); !l.mayWrite.Load() && (updates || !l.mayCreate) {
		return errors.New("permission denied for postgres://app:s3cret@db/shop")
	}
	return l.Store.Swap(ctx, records...)
}

func openWithLogin(t *testing.T) (*store.Cluster, *login) {
	t.Helper()
	l := &login{Store: storetest.NewServer().Open()}
	clock := func() time.Duration { return time.Duration(time.Now().UnixNano()) }
	cluster, err := store.New(l, store.Options{Logger: suite.Logger(), Clock: clock})
	suite.Must(t, err)
	t.Cleanup(func() { _ = cluster.Close() }) // it fails if the server refuses writes
	return cluster, l
}

func expectProbe(t *testing.T, probes http.Handler, path string, code int, text string) {
	t.Helper()
	answer := httptest.NewRecorder()
	probes.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
	if body := answer.Body.String(); answer.Code != code || !strings.Contains(body, text) || strings.Contains(body, "s3cret") {
		t.Errorf("%s: %d %q, want %d with %q and no password", path, answer.Code, body, code, text)
	}
}

func awaitStop(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

func TestNodeIsReadyOnlyOnceTheServerHasAcceptedAWrite(t *testing.T) {
	noMount := highlander.WithEligibility(highlander.Eligibility{Check: func(context.Context) error { return errors.New("no mount") }, Interval: time.Hour})
	for name, test := range map[string]struct {
		options  []highlander.Option
		isServed bool
	}{
		"a standby":          {nil, true},
		"an ineligible node": {[]highlander.Option{noMount}, true},
		"before Serve":       {nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster, login := openWithLogin(t)
				spec := highlander.ChildSpec{ID: "x", Service: highlander.ServiceFunc(awaitStop)}
				s := highlander.Wrap(cluster, spec, append(test.options, highlander.WithLogger(suite.Logger()))...)
				probes := ui.Health(s)
				var serving sync.WaitGroup
				t.Cleanup(serving.Wait)
				if test.isServed {
					serving.Go(func() { _ = s.Serve(t.Context()) })
				}

				expectProbe(t, probes, "/readyz", 503, "has not accepted a write")
				time.Sleep(time.Minute)
				expectProbe(t, probes, "/readyz", 503, "permission denied")
				expectProbe(t, probes, "/healthz", 200, "")

				login.mayWrite.Store(true)
				time.Sleep(10 * time.Second)
				expectProbe(t, probes, "/readyz", 200, "")

				login.mayWrite.Store(false)
				time.Sleep(time.Minute)
				expectProbe(t, probes, "/readyz", 200, "")
			})
		})
	}
}

func TestNodeThatMayOnlyCreateRecordsIsNotReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, login := openWithLogin(t)
		login.mayCreate = true
		probes := ui.Health(highlander.Wrap(cluster, highlander.ChildSpec{ID: "x", Service: highlander.ServiceFunc(awaitStop)}))
		for range 60 { // each session expires, and the node creates another
			expectProbe(t, probes, "/readyz", 503, "has not accepted a write")
			time.Sleep(time.Second)
		}
		expectProbe(t, probes, "/readyz", 503, "permission denied")
	})
}

func TestFirstProbePassesWithoutWaitingForARegularRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, login := openWithLogin(t)
		login.mayWrite.Store(true)
		began := time.Now()
		expectProbe(t, ui.Health(highlander.Wrap(cluster, highlander.ChildSpec{ID: "x", Service: highlander.ServiceFunc(awaitStop)})), "/readyz", 200, "")
		if waited, writes := time.Since(began), login.writes.Load(); waited > 100*time.Millisecond || writes != 2 {
			t.Errorf("the probe has passed after %v and %d writes", waited, writes)
		}
	})
}

// The probe of such a program keeps passing once it has passed, so it must not pass too early.
func TestProgramWithItsOwnServicesIsNotReadyWithoutAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, login := openWithLogin(t)
		worker := highlander.Wrap(cluster, highlander.ChildSpec{ID: "x", Service: highlander.ServiceFunc(awaitStop)})
		app := highlander.Supervise(highlander.OneForOne, highlander.ServiceFunc(awaitStop), worker)
		app.Logger = suite.Logger()
		probes := ui.HealthOfSupervisor(app)
		expectProbe(t, probes, "/readyz", 503, "has not accepted a write")

		var serving sync.WaitGroup
		t.Cleanup(serving.Wait)
		serving.Go(func() { _ = app.Serve(t.Context()) })
		time.Sleep(time.Minute)
		expectProbe(t, probes, "/readyz", 503, "permission denied")

		login.mayWrite.Store(true)
		time.Sleep(10 * time.Second)
		expectProbe(t, probes, "/readyz", 200, "")
	})
}

func TestProgramThatOnlyLooksWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, login := openWithLogin(t)
		if status := highlander.Wrap(cluster, highlander.ChildSpec{ID: "x", Service: highlander.ServiceFunc(awaitStop)}).Status(); !status.Known {
			t.Errorf("the status is %+v", status)
		}
		_, err := cluster.Holders(t.Context())
		suite.Must(t, err)
		_, err = cluster.Inspect(t.Context())
		suite.Must(t, err)

		time.Sleep(time.Minute)
		if writes := login.writes.Load(); writes > 0 {
			t.Errorf("the node has tried %d writes", writes)
		}
	})
}
