// Package etcd keeps the leases of a cluster in etcd: see docs/clusters/etcd.md. How leases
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

	"highlander/internal/base/async"
	"highlander/internal/connect/redial"
	"highlander/store"
)

// maxSwaps is how many records are written in one transaction. etcd allows 128 operations:
// a nested transaction for each record, and the one write in it. With the largest records, the
// request has 1.1 MiB, and etcd allows 1.5 MiB.
const maxSwaps = 127

// longHistory is how many bytes of the cluster's writes etcd may keep before a warning is logged.
// 250 jobs a minute write that much in six hours, and fill the default quota of 2 GB a day later.
const longHistory = 250_000_000

// etcdStore implements store.Store. A record has a key of its own; its revision is
// the ModRevision of that key.
type etcdStore struct {
	members *members
	prefix  string // of all keys, with a slash at the end
	log     *slog.Logger

	checkInterval time.Duration // between the checks for a long history

	versionChecked atomic.Bool
	tokenFloor     atomic.Uint64
}

func newStore(d dialer, prefix string, log *slog.Logger) *etcdStore {
	prefix = cmp.Or(strings.TrimRight(prefix, "/"), DefaultPrefix) + "/"
	log = async.Logger(cmp.Or(log, slog.Default()))
	return &etcdStore{
		members:       newMembers(d, prefix, log),
		prefix:        prefix,
		log:           log,
		checkInterval: time.Hour,
	}
}

// errEnded is the error of a write whose connection has broken or was replaced.
var errEnded = redial.Unreachable(errors.New("the connection to etcd has ended"))

// Swap implements store.Store.
func (s *etcdStore) Swap(ctx context.Context, records ...store.Record) error {
	for chunk := range slices.Chunk(records, maxSwaps) {
		err := s.commit(ctx, chunk)
		if errors.Is(err, errEnded) { // the conditions make it safe to repeat on the next member
			err = s.commit(ctx, chunk)
		}
		if err != nil {
			return s.explain(ctx, err)
		}
	}
	return nil
}

func (s *etcdStore) commit(ctx context.Context, records []store.Record) error {
	c, err := s.members.connect(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := c.bind(ctx)
	defer cancel()
	if _, err = s.withSwaps(c.Txn(ctx), records).Commit(); err != nil && c.hasEnded() {
		return errEnded
	}
	return err
}

// withSwaps completes a transaction that swaps the records. If all of them have their revisions,
// it writes them directly. Otherwise a nested transaction for each record compares it by itself.
//
// The nested transactions alone would have the same result, but many releases of etcd check neither
// the user's rights nor the quota for them. All releases check the direct writes, whichever branch
// is taken.
func (s *etcdStore) withSwaps(txn clientv3.Txn, records []store.Record) clientv3.Txn {
	var conditions []clientv3.Cmp
	var writes, nested []clientv3.Op
	for _, r := range records {
		key := s.prefix + r.Key
		revision, _ := strconv.ParseInt(r.Revision, 10, 64) // "" is 0, the ModRevision of a key that does not exist
		unchanged := clientv3.Compare(clientv3.ModRevision(key), "=", revision)
		write := clientv3.OpPut(key, r.Value)
		if r.Value == "" {
			write = clientv3.OpDelete(key)
		}
		conditions = append(conditions, unchanged)
		writes = append(writes, write)
		nested = append(nested, clientv3.OpTxn([]clientv3.Cmp{unchanged}, []clientv3.Op{write}, nil))
	}

	txn = txn.If(conditions...).Then(writes...)
	if len(records) == 1 {
		return txn
	}
	return txn.Else(nested...)
}

// Watch implements store.Store. It ends with its connection. If it fails, or is cancelled before it
// has read the records, it ends the connection, so that the next Watch tries another member.
// A connection that is only slow stays open until another one works.
func (s *etcdStore) Watch(ctx context.Context, tell func(store.Changes)) error {
	c, err := s.members.connect(ctx)
	if err != nil {
		return s.explain(ctx, err)
	}
	hasRead := false
	err = s.watch(ctx, c, func(changes store.Changes) {
		hasRead = true
		tell(changes)
	})

	switch {
	case err == nil:
		return nil
	case ctx.Err() == nil && c.hasEnded():
		return nil // if no other member works, the next Watch reports it
	case isOverload(err): // supervise has found no better member, and a handshake would add to the load
	case ctx.Err() == nil:
		c.end(nil)
	case !hasRead:
		c.end(errSetAside)
	}
	return s.explain(ctx, err)
}

func (s *etcdStore) watch(ctx context.Context, c *connection, tell func(store.Changes)) error {
	ctx, cancel := c.bind(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { s.members.supervise(ctx, c) })

	stored, err := c.Get(ctx, s.prefix, clientv3.WithPrefix())
	if err != nil {
		return err
	}
	if stored.Header.ClusterId == 0 && isKine(ctx, c) { // etcd has a cluster ID, so it never gets the extra request
		return errKine
	}
	s.tokenFloor.Store(highestOldToken(s.prefix, stored.Kvs))
	tell(store.Changes{All: true, Records: s.records(stored.Kvs)})
	running.Go(func() { s.warnOfOldVersion(ctx, c) })

	sample := writeSample{start: time.Now(), revision: stored.Header.Revision}
	for resp := range c.watcher.Watch(ctx, s.prefix, clientv3.WithPrefix(), clientv3.WithRev(stored.Header.Revision+1)) {
		if err := resp.Err(); err != nil {
			if errors.Is(serverError(err), rpctypes.ErrInvalidAuthToken) { // it has expired since the read
				return nil
			}
			return err
		}
		var written []*mvccpb.KeyValue
		for _, event := range resp.Events {
			written = append(written, event.Kv)
			sample.bytes += int64(len(event.Kv.Key) + len(event.Kv.Value))
		}
		tell(store.Changes{Records: s.records(written)})
		if time.Since(sample.start) >= s.checkInterval {
			s.warnOfLongHistory(ctx, c, sample, resp.Header.Revision)
			sample = writeSample{start: time.Now(), revision: resp.Header.Revision}
		}
	}
	return errors.New("the watch of the etcd client has ended")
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

// writeSample is the size of the writes that a watch has seen since a time and a revision.
type writeSample struct {
	start           time.Time
	revision, bytes int64
}

// warnOfLongHistory warns if etcd still has the revision of longHistory bytes ago, as estimated from
// the sample. A fixed number of revisions would not do, because a revision has 1 to maxSwaps records.
// The size of the database would be exact, but many releases of etcd tell it only to the role root.
func (s *etcdStore) warnOfLongHistory(ctx context.Context, kv clientv3.KV, sample writeSample, revision int64) {
	kept := (revision - sample.revision) * longHistory / max(sample.bytes, 1)
	if kept == 0 || kept >= revision {
		return
	}
	if _, err := kv.Get(ctx, s.prefix, clientv3.WithRev(revision-kept)); err == nil {
		s.log.Warn("etcd keeps its old revisions, and refuses all writes when they fill its quota: set --auto-compaction-retention=1h", "revisions", kept)
	}
}

// Close implements store.Store.
func (s *etcdStore) Close() error {
	s.members.close()
	return nil
}
