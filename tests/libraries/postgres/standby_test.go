package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"highlander/internal/test/suite"
	"highlander/store"
	"highlander/store/storetest"
)

// The drivers would cancel a statement that nobody waits for any more, and with it the wait for
// the standby.
func TestWriteThatIsNotOnTheStandbyIsNotTold(t *testing.T) {
	t.Parallel()
	server := startServer(t, "synchronous_commit=off") // the writes of a node wait nevertheless
	stores := map[string]store.Store{
		"alone":     openCluster(t, server.URL(), newSchema()).Store(),
		"listening": openCluster(t, server.URL(), newSchema()).Store(),
	}
	for _, driver := range drivers {
		stores[driver] = newDBCluster(t, openDB(t, driver, server.URL()), newSchema()).Store()
	}
	for _, s := range stores {
		must(t, s.Swap(t.Context(), store.Record{Key: "id/a", Value: "on the standby"}))
	}
	adminExec(t, server, "alter system set synchronous_standby_names = 'standby'")
	must(t, errors.Join(server.End(syscall.SIGINT), server.Start())) // so that every session has the setting
	for name, s := range stores {
		if w := storetest.Watch(t, s); name == "alone" {
			w.Stop()
		}
	}

	waits := func() int {
		return count(t, server, "select count(*) from pg_stat_activity where wait_event = 'SyncRep'")
	}
	for name, s := range stores {
		ctx, cancel := context.WithCancel(t.Context())
		written := make(chan error, 1)
		go func() { written <- s.Swap(ctx, store.Record{Key: "id/b", Value: "not on the standby"}) }()
		eventually(t, "the write waits for the standby", func() bool { return waits() == 1 || len(written) > 0 })
		if len(written) > 0 {
			t.Fatalf("%s: the write has not waited for the standby: %v", name, <-written)
		}
		cancel()
		if err := <-written; err == nil {
			t.Errorf("%s: a write succeeds that is not on the standby", name)
		}
		for range 20 { // a cancel request would come now
			if waits() != 1 {
				t.Fatalf("%s: the write does not wait for the standby any more", name)
			}
		}

		// Transactions that notify commit one after the other, so make way for the next.
		adminExec(t, server, "select pg_terminate_backend(pid) from pg_stat_activity where wait_event = 'SyncRep'")
		eventually(t, "the write has ended", func() bool { return waits() == 0 })
	}
}

func TestStandbyBehindAPoolerIsRefused(t *testing.T) {
	t.Parallel()
	server, schema := startServer(t), newSchema()
	url := startPooler(t, server).URL()
	s := newDBCluster(t, openDB(t, "postgres", url), schema).Store()
	must(t, s.Swap(t.Context(), store.Record{Key: "id/a", Value: "1"}))

	must(t, server.End(syscall.SIGINT))
	must(t, os.WriteFile(server.File("data/standby.signal"), nil, 0o600))
	must(t, server.Start())
	for _, s := range []store.Store{s, openCluster(t, url, schema).Store(), openCluster(t, server.URL(), schema).Store()} {
		eventually(t, "the error names the standby", func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
			defer cancel()
			err := s.Watch(ctx, func(c store.Changes) { t.Errorf("the Watch reports %+v", c); cancel() })
			return strings.Contains(fmt.Sprint(err), "connect to the primary")
		})
	}
}
