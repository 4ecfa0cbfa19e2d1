package ui

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"highlander"
	"highlander/internal/hooks"
)

// HealthOfSupervisor is like [HealthOfAll] for all singletons and scheduled jobs in s and in its
// nested supervisors, including children that are added later. /healthz also fails while a
// supervisor that is restarting children or giving up waits for a child that has exceeded its
// [highlander.Child.Shutdown].
//
// The program may also have services that run on every replica without a lease, such as a web
// server, in s or in an enclosing supervisor. These services work without the cluster. So in such a
// program, once /readyz has passed, it keeps passing while the cluster does not answer, until the
// program stops.
func HealthOfSupervisor(s *highlander.Supervisor) http.Handler {
	singletons := func() (present []*highlander.Singleton) {
		for service := range hooks.ServicesBelow(s) {
			if singleton, ok := service.(*highlander.Singleton); ok {
				present = append(present, singleton)
			}
		}
		return present
	}

	var joined atomic.Bool
	isReady := func(all []highlander.Status) bool {
		if reachCluster(all) {
			joined.CompareAndSwap(false, len(all) > 0) // an empty supervisor has not asked the cluster
			return true
		}
		return joined.Load() && hooks.RunsOwnServices(s)
	}
	return healthOfAll(singletons, isReady, func() error { return hooks.StuckChild(s) })
}

// HealthOfAll is like [Health] for several singletons, such as the jobs of a crontab. /healthz and
// /readyz pass if they pass for every singleton, and /holder passes if it passes for at least one.
func HealthOfAll(singletons ...*highlander.Singleton) http.Handler {
	return healthOfAll(func() []*highlander.Singleton { return singletons }, reachCluster, func() error { return nil })
}

// reachCluster reports whether all singletons know who has their lease.
func reachCluster(all []highlander.Status) bool {
	return !slices.ContainsFunc(all, func(st highlander.Status) bool { return !st.Known })
}

// healthOfAll is HealthOfAll with another /readyz, and a /healthz that also fails if stuckChild does.
func healthOfAll(list func() []*highlander.Singleton, isReady func([]highlander.Status) bool, stuckChild func() error) http.Handler {
	type statuses = []highlander.Status
	mux := http.NewServeMux()
	for path, isGood := range map[string]func(statuses) bool{
		"GET /healthz": func(all statuses) bool {
			return !slices.ContainsFunc(all, func(st highlander.Status) bool { return !isLive(st) })
		},
		"GET /readyz": isReady,
		"GET /holder": func(all statuses) bool {
			return slices.ContainsFunc(all, func(st highlander.Status) bool { return st.State == highlander.Running })
		},
	} {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			singletons := list()
			all, writeErrs := make(statuses, len(singletons)), make([]error, len(singletons))
			var asking sync.WaitGroup // each may wait for the cluster
			for i, s := range singletons {
				asking.Go(func() { all[i] = s.Status() })
				if path == "GET /readyz" {
					asking.Go(func() { writeErrs[i] = hooks.NodeOf(s).CheckWrite(r.Context()) })
				}
			}
			asking.Wait()

			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			stuck, writeErr := stuckChild(), cmp.Or(writeErrs...)
			if writeErr != nil || !isGood(all) || stuck != nil && path == "GET /healthz" {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			if writeErr != nil {
				_, _ = fmt.Fprintln(w, writeErr)
			}
			for _, st := range all {
				_, _ = fmt.Fprintln(w, describeStatus(st))
			}
			if stuck != nil {
				_, _ = fmt.Fprintln(w, "the supervised child", stuck)
			}
		})
	}
	return mux
}
