package etcd_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"

	"highlander/etcd"
	"highlander/internal/base/async"
	"highlander/store"
)

// The user has no rights but those of docs/clusters/etcd.md.
func TestALongHistoryIsWarnedOfUntilItIsCompacted(t *testing.T) {
	t.Parallel()
	server := startServer(t, 1)
	url := server.URL() + "?" + addUser(t, server, "/highlander/")
	root := admin(t, server)
	var revision int64
	for range 300 {
		put, err := root.Put(t.Context(), "other", "1")
		must(t, err)
		revision = put.Header.Revision
	}

	// warnsAtALargeWrite writes 1 MB in one revision, so 250 revisions count as a long history.
	warnsAtALargeWrite := func() bool {
		var logged bytes.Buffer
		cluster, err := etcd.Open(url, store.WithLogger(async.AtOnce(slog.New(slog.NewTextHandler(&logged, nil)))))
		must(t, err)
		defer func() { _ = cluster.Close() }()
		s := cluster.Store()
		etcd.CheckHistoryAtEachWrite(s)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		seen := 0
		for err == nil { // a Watch returns nil when it leaves a member that is slow
			err = s.Watch(ctx, func(changes store.Changes) {
				if seen++; changes.All {
					seen = 0
				}
				if seen == 2 { // the check of the first write is over
					cancel()
					return
				}
				put, err := root.Put(ctx, "/highlander/large", strings.Repeat("x", 1_000_000))
				must(t, err)
				revision = put.Header.Revision
			})
		}
		if seen != 2 {
			t.Fatal(err)
		}
		return strings.Contains(logged.String(), "--auto-compaction-retention")
	}

	if !warnsAtALargeWrite() {
		t.Error("no warning before the compaction")
	}
	_, err := root.Compact(t.Context(), revision)
	must(t, err)
	if warnsAtALargeWrite() {
		t.Error("a warning after the compaction")
	}
}
