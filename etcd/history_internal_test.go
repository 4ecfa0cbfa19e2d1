package etcd

import (
	"bytes"
	"context"
	"log/slog"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"highlander/internal/base/async"
	"highlander/store"
)

// CheckHistoryAtEachWrite removes the pause between the checks for a long history.
func CheckHistoryAtEachWrite(s store.Store) { s.(*etcdStore).checkInterval = 0 }

const day = 24 * time.Hour

// load is a steady stream of writes.
type load struct {
	name             string
	revisionsPerHour float64
	fillsQuotaIn     time.Duration
}

var loads = []load{
	{"idle", 2_200, 150 * day},
	{"25 jobs a minute", 5_000, 13 * day},
	{"250 jobs a minute", 31_000, 34 * time.Hour},
	{"250 jobs a minute in large transactions", 2_000, 34 * time.Hour},
	{"250 jobs a minute beside a busy client", 5_000_000, 34 * time.Hour},
}

// payloadOfQuota is how many bytes of keys and values fill the default quota. etcd's own
// overhead takes the remaining third.
const payloadOfQuota = 2 << 30 * 2 / 3

// compactedKV is an etcd that has the revisions from oldest on.
type compactedKV struct {
	clientv3.KV
	oldest int64
}

func (kv compactedKV) Get(_ context.Context, key string, opts ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	if revision := clientv3.OpGet(key, opts...).Rev(); revision > 0 && revision < kv.oldest {
		return nil, rpctypes.ErrCompacted
	}
	return &clientv3.GetResponse{}, nil
}

// firstWarning returns how long a new etcd, which keeps the given history, runs under the load until a
// node warns. Without a warning, it returns l.fillsQuotaIn.
func (l load) firstWarning(history time.Duration) time.Duration {
	var logged bytes.Buffer
	s := newStore(nil, "", async.AtOnce(slog.New(slog.NewTextHandler(&logged, nil))))
	revisionAt := func(age time.Duration) int64 { return 1 + int64(l.revisionsPerHour*age.Hours()) }
	size := int64(payloadOfQuota * s.checkInterval.Hours() / l.fillsQuotaIn.Hours())
	for age := s.checkInterval; age < l.fillsQuotaIn; age += s.checkInterval {
		sample := writeSample{revision: revisionAt(age - s.checkInterval), bytes: size}
		s.warnOfLongHistory(context.Background(), compactedKV{oldest: revisionAt(age - history)}, sample, revisionAt(age))
		if logged.Len() > 0 {
			return age
		}
	}
	return l.fillsQuotaIn
}

func TestWithoutCompactionTheWarningLeavesThreeQuartersOfTheTime(t *testing.T) {
	for _, l := range loads {
		if age := l.firstWarning(l.fillsQuotaIn); age > l.fillsQuotaIn/4 {
			t.Errorf("%s: no warning for %v, and etcd is full after %v", l.name, age, l.fillsQuotaIn)
		}
	}
}

func TestUsualCompactionCausesNoWarning(t *testing.T) {
	// Each history is longest just before a compaction.
	for compaction, history := range map[string]time.Duration{
		"the Kubernetes API server's five minutes": 10 * time.Minute,
		"a retention of 1h":                        2*time.Hour + 6*time.Minute,
		"a retention of 1h, and a restart of etcd": 3*time.Hour + 12*time.Minute,
	} {
		for _, l := range loads {
			if age := l.firstWarning(history); age < l.fillsQuotaIn {
				t.Errorf("%s, with %s: a warning after %v", l.name, compaction, age)
			}
		}
	}
}
