//go:build unix

package redis_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	client "github.com/redis/go-redis/v9"

	"highlander/internal/test/netproxy"
	"highlander/redis"
	"highlander/store"
)

// closedInUse is the logger of go-redis in all tests.
var closedInUse closeCounter

// closeCounter counts the lines about a connection that was closed during a request.
type closeCounter struct{ atomic.Int64 }

func (c *closeCounter) Printf(_ context.Context, format string, args ...any) {
	if strings.Contains(fmt.Sprintf(format, args...), "CLOSED") {
		c.Add(1)
	}
}

// go-redis logs only if Close races with a request. So the test closes stores at many different moments of
// their search, login and writes.
func TestCloseMakesTheClientLogNothing(t *testing.T) {
	redis.SetDrainTime(t, patience)
	server := startServer(t)
	sentinel := startSentinel(t, monitor("main", server))
	for name, open := range map[string]func(*client.Client) (*store.Cluster, error){
		"URL":      func(*client.Client) (*store.Cluster, error) { return redis.Open(patient(server.URL())) },
		"Sentinel": func(*client.Client) (*store.Cluster, error) { return redis.Open(patient(sentinel.URL())) },
		"New":      func(program *client.Client) (*store.Cluster, error) { return redis.New(program, "") },
	} {
		closedInUse.Store(0)
		for i := range 500 {
			program := client.NewClient(&client.Options{Addr: server.addr()})
			c, err := open(program)
			must(t, err)
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i)*4*time.Microsecond)
			for ctx.Err() == nil {
				_ = c.Store().Swap(ctx, store.Record{Key: "a", Value: "1"})
			}
			cancel()
			must(t, c.Store().Close())
			must(t, program.Close())
		}
		if lines := closedInUse.Load(); lines > 0 {
			t.Errorf("%s: go-redis has logged %d lines", name, lines)
		}
	}
}

func TestCloseWaitsForTheLastRequest(t *testing.T) {
	redis.SetDrainTime(t, patience)
	server := startServer(t)
	for _, kind := range []string{"Open", "New"} {
		proxy, err := netproxy.New(server.addr())
		must(t, err)
		t.Cleanup(proxy.Close)
		var c *store.Cluster
		if kind == "Open" {
			c, err = redis.Open(patient(url(proxy.Addr(), "highlander")))
		} else {
			program := client.NewClient(&client.Options{Addr: proxy.Addr(), ReadTimeout: patience})
			closeLater(t, program)
			c, err = redis.New(program, "highlander")
		}
		must(t, err)
		must(t, c.Store().Swap(t.Context(), store.Record{Key: "first", Value: "1"}))

		proxy.CutReceive()
		ctx, cancel := context.WithCancel(t.Context())
		var writing sync.WaitGroup
		writing.Go(func() { _ = c.Store().Swap(ctx, store.Record{Key: strings.ToLower(kind), Value: "1"}) })
		await(t, "the record is stored", func() bool { return server.says(t, "1", "HEXISTS", "highlander", strings.ToLower(kind)) })
		cancel()
		writing.Wait()

		reply := time.AfterFunc(50*time.Millisecond, proxy.Mend)
		must(t, c.Store().Close())
		if reply.Stop() {
			t.Errorf("%s: Close has returned before the reply", kind)
		}
	}
}
