// Package etcd keeps the leases of a cluster in etcd: see docs/etcd.md. How leases
// work is written in package store.
//
// Importing the package lets [highlander.Open] accept its URLs:
//
//	import _ "highlander/etcd"
//
//	cluster, err := highlander.Open(ctx, "etcd://etcd-1,etcd-2,etcd-3/app")
//
// [Open] also takes options, and [New] takes the program's own client.
package etcd

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"highlander/internal/async"
	"highlander/store"
)

// maxSwaps is how many records are written in one transaction. etcd allows 128 operations:
// a nested transaction for each record, and the one write in it.
const maxSwaps = 127

// longHistory is how many revisions etcd may keep before a warning is logged. So many
// renewals take 250 MB, of a default quota of 2 GB.
const longHistory = 1_000_000

// etcdStore implements store.Store. A record has a key of its own; its revision is
// the ModRevision of that key.
type etcdStore struct {
	client *clientv3.Client
	prefix string // of all keys, with a slash at the end
	log    *slog.Logger
	close  func() error

	longHistory int64        // the constant, except in tests
	checkedOn   atomic.Int64 // the day of the last check for a long history

	versionChecked atomic.Bool
	tokenFloor     atomic.Uint64
}

func newStore(client *clientv3.Client, prefix string, log *slog.Logger, closeClient func() error) *etcdStore {
	return &etcdStore{
		client:      client,
		prefix:      cmp.Or(strings.TrimRight(prefix, "/"), DefaultPrefix) + "/",
		log:         async.Logger(cmp.Or(log, slog.Default())),
		close:       closeClient,
		longHistory: longHistory,
	}
}

// Swap implements store.Store.
func (s *etcdStore) Swap(ctx context.Context, records ...store.Record) error {
	ctx = clientv3.WithRequireLeader(ctx) // a member without a leader says so at once
	for chunk := range slices.Chunk(records, maxSwaps) {
		swaps := make([]clientv3.Op, 0, len(chunk))
		for _, r := range chunk {
			swaps = append(swaps, s.swap(r))
		}
		if _, err := s.client.Txn(ctx).Then(swaps...).Commit(); err != nil {
			return s.explain(ctx, err)
		}
	}
	return nil
}

// swap returns a transaction of its own for a record, as each has its own condition.
func (s *etcdStore) swap(r store.Record) clientv3.Op {
	key := s.prefix + r.Key
	revision, _ := strconv.ParseInt(r.Revision, 10, 64) // "" is 0, the ModRevision of a key that does not exist
	write := clientv3.OpPut(key, r.Value)
	if r.Value == "" {
		write = clientv3.OpDelete(key)
	}
	return clientv3.OpTxn([]clientv3.Cmp{clientv3.Compare(clientv3.ModRevision(key), "=", revision)}, []clientv3.Op{write}, nil)
}

// Watch implements store.Store.
func (s *etcdStore) Watch(ctx context.Context, tell func(store.Changes)) error {
	ctx, cancel := context.WithCancelCause(clientv3.WithRequireLeader(ctx)) // else a member without a leader is silent
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel(nil)
	conn := s.client.ActiveConnection()
	if err := connect(ctx, conn); err != nil {
		return s.explain(ctx, err)
	}
	stored, err := s.client.Get(ctx, s.prefix, clientv3.WithPrefix())
	if err != nil {
		return s.explain(ctx, err)
	}
	s.tokenFloor.Store(highestOldToken(s.prefix, stored.Kvs))
	tell(store.Changes{All: true, Records: s.records(stored.Kvs)})
	running.Go(func() { s.warnOfOldVersion(ctx) })

	// The client resumes a watch by itself when its connection ends. If etcd was
	// restored from a backup meanwhile, that would miss writes. A restore ends all
	// connections, so this Watch ends with its connection.
	running.Go(func() {
		if conn.WaitForStateChange(ctx, connectivity.Ready) {
			cancel(errors.New("all connections to etcd have ended"))
		}
	})
	for resp := range s.client.Watch(ctx, s.prefix, clientv3.WithPrefix(), clientv3.WithRev(stored.Header.Revision+1)) {
		if resp.Err() != nil {
			err := s.explain(ctx, resp.Err())
			if errors.Is(err, rpctypes.ErrInvalidAuthToken) { // another member has just issued it
				return nil
			}
			return err
		}
		var written []*mvccpb.KeyValue
		for _, event := range resp.Events {
			written = append(written, event.Kv)
		}
		tell(store.Changes{Records: s.records(written)})
		s.warnOfLongHistory(ctx, resp.Header.Revision)
	}
	return s.explain(ctx, errors.New("the watch of the etcd client has ended"))
}

// connect returns an error if no member can be reached. All other requests of the client
// wait for a connection, and do not say why there is none.
func connect(ctx context.Context, conn *grpc.ClientConn) error {
	conn.ResetConnectBackoff() // else gRPC may wait for two minutes before it tries again
	_, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{})
	if status.Code(err) == codes.Unavailable {
		return err
	}
	return nil
}

// records returns the records of keys. A key that was deleted has no Version.
func (s *etcdStore) records(written []*mvccpb.KeyValue) []store.Record {
	records := make([]store.Record, 0, len(written))
	for _, kv := range written {
		r := store.Record{Key: strings.TrimPrefix(string(kv.Key), s.prefix)}
		if kv.Version != 0 {
			r.Revision, r.Value = strconv.FormatInt(kv.ModRevision, 10), string(kv.Value)
		}
		records = append(records, r)
	}
	return records
}

// warnOfLongHistory checks once a day whether etcd compacts its history. Without that,
// etcd refuses all writes when its quota is full.
func (s *etcdStore) warnOfLongHistory(ctx context.Context, revision int64) {
	today := time.Now().Unix() / (24 * 60 * 60)
	if revision <= s.longHistory || s.checkedOn.Swap(today) == today {
		return
	}
	if _, err := s.client.Get(ctx, s.prefix, clientv3.WithRev(revision-s.longHistory)); err == nil {
		s.log.Warn("etcd keeps its old revisions, and refuses all writes when they fill its quota: set --auto-compaction-retention", "revisions", s.longHistory)
	}
}

// Close implements store.Store.
func (s *etcdStore) Close() error { return s.close() }
