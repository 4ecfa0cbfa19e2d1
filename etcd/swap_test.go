package etcd_test

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"highlander/store"
	"highlander/store/storetest"
)

// These tests run on etcd 3.4, which checks neither rights nor its quota in a nested transaction.

// outdated is a record whose comparison fails.
var outdated = store.Record{Key: "outdated", Revision: "1", Value: "1"}

func TestAReaderCannotWrite(t *testing.T) {
	t.Parallel()
	server := startEtcd34(t)
	url := server.URL() + "?" + addUser(t, server, "/highlander/")
	root := admin(t, server)
	_, err := root.RoleGrantPermission(t.Context(), "user", "/highlander/", clientv3.GetPrefixRangeEnd("/highlander/"), clientv3.PermissionType(clientv3.PermRead))
	must(t, err)
	_, err = root.Put(t.Context(), "/highlander/kept", "1")
	must(t, err)
	s := openStore(t, url)
	defer func() { _ = s.Close() }()
	kept := storetest.First(t, s).Records[0]

	for name, records := range map[string][]store.Record{
		"one record":              {{Key: "a", Value: "1"}},
		"a deletion":              {{Key: kept.Key, Revision: kept.Revision}},
		"a batch":                 {{Key: "b", Value: "1"}, {Key: "c", Value: "1"}},
		"a batch with a conflict": {outdated, {Key: "d", Value: "1"}},
	} {
		if err := s.Swap(t.Context(), records...); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("%s: error %v, want a denial", name, err)
		}
	}
	if got := storetest.First(t, s).Records; len(got) != 1 || got[0] != kept {
		t.Errorf("the records are %v, want only %v", got, kept)
	}
}

func TestWritesCountAgainstTheQuota(t *testing.T) {
	t.Parallel()
	const quota, size = 64 << 10, 4 << 10
	s := openStore(t, startEtcd34(t, fmt.Sprint("--quota-backend-bytes=", quota), "--backend-batch-limit=1").URL())
	defer func() { _ = s.Close() }()

	var err error
	for i := 0; i < 2*quota/size && err == nil; i++ {
		err = s.Swap(t.Context(), outdated, store.Record{Key: fmt.Sprint(i), Value: strings.Repeat("x", size)})
	}
	if !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Errorf("batches of twice the quota: error %v, want %v", err, rpctypes.ErrNoSpace)
	}
	if err := s.Swap(t.Context(), store.Record{Key: "a", Value: "1"}); !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Errorf("one more record: error %v, want %v", err, rpctypes.ErrNoSpace)
	}
}

func TestTheLargestSwapFitsIntoARequest(t *testing.T) {
	t.Parallel()
	s := openStore(t, startEtcd34(t).URL())
	defer func() { _ = s.Close() }()
	records := []store.Record{outdated}
	for i := range store.MaxSwap - 1 {
		records = append(records, store.Record{Key: fmt.Sprintf("%0200d", i), Value: strings.Repeat("x", 4000)})
	}
	must(t, s.Swap(t.Context(), records...))
	if got := len(storetest.First(t, s).Records); got != store.MaxSwap-1 {
		t.Errorf("%d records are stored, want %d", got, store.MaxSwap-1)
	}
}
