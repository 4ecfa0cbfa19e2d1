//go:build unix

package redis_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"highlander/internal/connect/smallfile"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/rotation"
	"highlander/redis"
	"highlander/store"
	"highlander/store/storetest"
)

func TestCertificatesAreRenewedWithoutARestart(t *testing.T) {
	t.Parallel()
	rotation.Test(t, "", func(addr string, files smallfile.TLS) store.Store {
		return openStore(t, "rediss://"+addr+"?"+rotation.Params(files))
	})
}

func TestPasswordFileIsReadForEachConnection(t *testing.T) {
	t.Parallel()
	server := startServer(t, "--requirepass", "other")
	sentinel := startSentinel(t, monitor("main", server), "user default off", "user app on >secret +@all")
	for _, hosts := range []string{"redis://app@" + server.addr(), "redis+sentinel://app@" + sentinel.addr()} {
		file := filepath.Join(t.TempDir(), "password")
		must(t, os.WriteFile(file, []byte("old"), 0o600))
		s := openStore(t, hosts+"?password-file="+file)
		if err := s.Swap(t.Context(), store.Record{Key: "a", Value: "1"}); !strings.Contains(fmt.Sprint(err), "WRONGPASS") {
			t.Errorf("%s: got the error %v with a wrong password", hosts, err)
		}
		must(t, os.WriteFile(file, []byte("secret\n"), 0o600))
		storetest.First(t, s)
		must(t, s.Close())
	}
}

// The pool has several idle connections, all of which fall silent.
func TestAServerThatHasMovedIsReached(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	netproxy.TestMove(t, server.addr(), func(addr string) store.Store {
		node, err := redis.Open(url(addr, "highlander"))
		must(t, err)
		s := node.Store()
		server.do(t, "CLIENT", "PAUSE", 300, "WRITE")
		var writing sync.WaitGroup
		for range 40 {
			writing.Go(func() { _ = s.Swap(t.Context(), store.Record{Key: "a"}) }) // only its connection matters
		}
		writing.Wait()
		return s
	})
}
