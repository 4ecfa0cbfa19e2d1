//go:build unix

package redis_test

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/internal/test/servers"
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

// checkErrors checks that each URL fails with one line that has a text, and no password.
func checkErrors(t *testing.T, wanted map[string]string) {
	t.Helper()
	for url, want := range wanted {
		s := openStore(t, url)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		err := s.Watch(ctx, func(store.Changes) { cancel() })
		if ctx.Err() != nil {
			err = s.Swap(t.Context(), store.Record{Key: "a", Value: "1"})
		}
		cancel()
		must(t, s.Close())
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

func TestTLS(t *testing.T) {
	t.Parallel()
	addr := servers.FreeAddr()
	host, port, _ := net.SplitHostPort(addr)
	cert, key, err := servers.WriteSelfSigned(t.TempDir(), host)
	must(t, err)
	startServer(t, "--bind", host, "--port", "0", "--tls-port", port, "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", cert)

	handOver(t, "valkeys://app:secret@"+addr+"?ca-file="+cert+"&cert-file="+cert+"&key-file="+key)
	otherCert, otherKey, err := servers.WriteSelfSigned(t.TempDir(), host)
	must(t, err)
	untrusted := "&cert-file=" + otherCert + "&key-file=" + otherKey
	checkErrors(t, map[string]string{
		"redis://" + addr:                                   "if it requires TLS, use rediss://",
		"rediss://" + addr:                                  "with ca-file=",
		"rediss://" + addr + "?ca-file=" + cert:             "cert-file= and key-file=",
		"rediss://" + addr + "?ca-file=" + cert + untrusted: "cert-file= and key-file=",
	})
}

func TestResetAfterTheHandshakeGetsTheAdviceAboutClientCertificates(t *testing.T) {
	t.Parallel()
	addr, ca := servers.ResetAfterHandshake(t, "")
	checkErrors(t, map[string]string{"rediss://" + addr + "?ca-file=" + ca: "cert-file= and key-file="})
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
