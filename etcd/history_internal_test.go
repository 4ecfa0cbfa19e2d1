package etcd

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"

	"highlander/internal/base/async"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
	"highlander/store"
)

// An etcd that keeps its history is warned of once, and one that does not is not.
func TestALongHistoryIsWarnedOf(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	server, err := servers.StartEtcd(1)
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	var logged bytes.Buffer
	cluster, err := Open(server.URL(), store.WithLogger(async.AtOnce(slog.New(slog.NewTextHandler(&logged, nil)))))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	s := cluster.Store().(*etcdStore)
	s.longHistory = 5
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	written := 0
	write := func() {
		if written++; written > 20 {
			cancel()
		} else if err := s.Swap(ctx, store.Record{Key: strings.Repeat("a", written), Value: "1"}); err != nil {
			t.Error(err)
		}
	}
	for err == nil { // a Watch returns nil when it leaves a member that is slow
		err = s.Watch(ctx, func(store.Changes) { write() })
	}
	if n := strings.Count(logged.String(), "--auto-compaction-retention"); n != 1 {
		t.Errorf("there are %d warnings: %s", n, &logged)
	}
}
