//go:build unix

package redis_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/internal/test/suite"
	"highlander/redis"
	"highlander/store"
)

func openNode(t *testing.T, url string, ttl time.Duration) *store.Cluster {
	t.Helper()
	c, err := redis.Open(patient(url), store.WithTTL(ttl), store.WithLogger(suite.Logger()))
	must(t, err)
	closeLater(t, c)
	return c
}

func acquire(t *testing.T, c *store.Cluster) highlander.Lease {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	lease, err := c.Acquire(ctx, "worker", highlander.AcquireOptions{})
	must(t, err)
	return lease
}

// handOver passes a lease through two nodes for each URL. All URLs must name the same cluster.
func handOver(t *testing.T, urls ...string) {
	t.Helper()
	var last highlander.Lease
	for _, url := range append(urls, urls[0]) {
		node := openNode(t, url, time.Minute)
		token := uint64(0)
		if last != nil {
			token = last.Token()
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			holder, err := node.Lookup(ctx, "worker")
			cancel()
			if err != nil || holder.Token != token {
				t.Fatalf("%s: the holder is %+v (%v), want the token %d", url, holder, err, token)
			}
			must(t, last.Release(t.Context()))
		}
		if last = acquire(t, node); last.Token() <= token {
			t.Fatalf("%s: the token %d follows %d", url, last.Token(), token)
		}
	}
}

// readAndWrite begins a Watch, writes a record, and closes the store. It returns the first error.
func readAndWrite(t *testing.T, s store.Store) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	err := s.Watch(ctx, func(store.Changes) { cancel() })
	if errors.Is(ctx.Err(), context.Canceled) {
		err = s.Swap(t.Context(), store.Record{Key: "a", Value: "1"})
	}
	must(t, s.Close())
	return err
}

// checkErrors checks that each URL fails with one line that has a text, and no password.
func checkErrors(t *testing.T, wanted map[string]string) {
	t.Helper()
	for url, want := range wanted {
		err := readAndWrite(t, openStore(t, url))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: got the error %v, want %q", url, err, want)
		}
	}
}

func TestURLsOfOneServer(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	handOver(t,
		"redis://app:secret@"+server.addr()+"/2",
		"valkey://"+server.addr()+"?username=app&password=secret&db=2&protocol=2",
		"redis+unix://app:secret@"+server.Socket()+"?db=2",
	)
}

// go-redis 9.20.1 and 9.21 never return the confirmation of a subscription to such a short channel.
func TestShortPrefix(t *testing.T) {
	t.Parallel()
	must(t, readAndWrite(t, openStore(t, startServer(t).URL()+"?prefix=jobs")))
}

func TestErrorsNameTheRemedy(t *testing.T) {
	t.Parallel()
	server := startServer(t, strings.Fields("--user reader on >secret ~* &* +@all -hset")...)
	host, port, _ := net.SplitHostPort(server.addr())
	replica := startServer(t, "--replicaof", host, port, "--requirepass", "secret")
	server.do(t, "SET", "highlander:taken", "by another program")

	checkErrors(t, map[string]string{
		"redis://app:secret2@" + server.addr():             "check the user and the password",
		"redis://" + replica.addr():                        "check the user and the password",
		"redis://reader:secret@" + server.addr():           "the user needs the rights ~highlander &highlander +eval",
		url(server.addr(), "other"):                        "the user needs the rights ~other &other +eval",
		url(server.addr(), "highlander:taken"):             "choose another with prefix=",
		url(server.addr()+"/99", "highlander"):             "leave the database number out",
		url(replica.addr(), "highlander"):                  "this is a replica",
		url(server.addr()+","+replica.addr(), "x"):         "several hosts are allowed only for Sentinels and a Redis Cluster",
		"redis+sentinel://app:secret@" + server.addr():     "runs in standalone mode, not in sentinel mode",
		"rediss://" + server.addr() + "?dial_timeout=0.2s": "if it does not use TLS, use redis://",
	})
}

// Before 6.2, a server does not answer HELLO without arguments, and so does not tell its mode.
func TestOldServerIsNamed(t *testing.T) {
	t.Parallel()
	single := startServer(t, "--rename-command", "HELLO", "")
	sentinel := startSentinel(t, `rename-command HELLO ""`, monitor("main", single))

	handOver(t, url(single.addr(), "highlander"))
	checkErrors(t, map[string]string{
		"redis+sentinel://" + sentinel.addr():              "needs Redis 6.2 or later",
		"redis://" + sentinel.addr():                       "Redis 6.2 or later",
		"redis+cluster://app:secret@" + single.addr():      "needs Redis 6.2 or later",
		"redis://" + sentinel.addr() + "," + single.addr(): "needs Redis 6.2 or later",
	})
}
