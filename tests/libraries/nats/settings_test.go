//go:build unix

package nats_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	client "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"highlander/internal/test/servers"
	"highlander/store"
	"highlander/store/storetest"
)

// checkErrors checks that each URL fails with one line that has a text, and no password.
func checkErrors(t *testing.T, wanted map[string]string) {
	t.Helper()
	for url, want := range wanted {
		s := openStore(t, url)
		ctx, cancel := context.WithCancel(t.Context())
		err := s.Watch(ctx, func(store.Changes) { cancel() })
		cancel()
		must(t, s.Close())
		if text := fmt.Sprint(err); !strings.Contains(text, want) || strings.Contains(text, "secret") || strings.Contains(text, "\n") {
			t.Errorf("%s: got the error %v, want %q", url, err, want)
		}
	}
}

func TestErrorsNameTheRemedy(t *testing.T) {
	t.Parallel()
	plain, down := startConfigured(t, servers.FreeAddr()), servers.FreeAddr()
	server := startConfigured(t, servers.FreeAddr(), withJetStream, `accounts {
		with { jetstream: enabled, users: [
			{user: app, password: secret}
			{user: blind, password: secret, permissions: {subscribe: {deny: "_INBOX.>"}}}
			{user: mute, password: secret, permissions: {publish: {deny: "$JS.API.CONSUMER.>"}}}
		]}
		without { users: [{user: other, password: secret}] }
	}`)
	js := connect(t, "app:secret@"+server.addr)
	for _, bucket := range []jetstream.KeyValueConfig{{Bucket: "history", History: 5}, {Bucket: "cache", TTL: 10 * time.Second, LimitMarkerTTL: time.Hour}} {
		_, err := js.CreateKeyValue(t.Context(), bucket)
		must(t, err)
	}

	checkErrors(t, map[string]string{
		"nats://app:secret@" + down:                      "refused by " + down,
		"nats://" + plain.addr:                           "start nats-server with --jetstream",
		"tls://" + plain.addr:                            "the server does not use TLS",
		"nats://app:secret2@" + down + "," + server.addr: "check USER:PASSWORD@",
		"nats://other:secret@" + server.addr:             "set jetstream: enabled for the user's account",
		"nats://blind:secret@" + server.addr:             `Permissions Violation for Subscription to "_INBOX.`,
		"nats://mute:secret@" + server.addr:              `Permissions Violation for Publish to "$JS.API.CONSUMER.CREATE.KV_highlander.`,
		url(server.addr, "three?replicas=3"):             "leave out replicas=",
		url(server.addr, "history"):                      "nats kv edit history --history=1 --marker-ttl=1h",
		url(server.addr, "cache"):                        "nats stream edit KV_cache --max-age=0",
	})
}

// The test answers for JetStream as NATS 2.10 does, which reports no API level.
func TestOldServerIsNamed(t *testing.T) {
	t.Parallel()
	server := startConfigured(t, servers.FreeAddr())
	conn := connect(t, server.addr).Conn()
	for subject, answer := range map[string]string{
		"$JS.API.STREAM.INFO.*": `{"error":{"code":404,"err_code":10059,"description":"stream not found"}}`,
		"$JS.API.INFO":          `{"api":{"total":1,"errors":1}}`,
	} {
		_, err := conn.Subscribe(subject, func(m *client.Msg) { _ = m.Respond([]byte(answer)) })
		must(t, err)
	}
	must(t, conn.FlushTimeout(patience))
	checkErrors(t, map[string]string{"nats://" + server.addr: "is too old: upgrade to 2.11 or later"})
}

func TestResetAfterTheHandshakeGetsTheAdviceAboutClientCertificates(t *testing.T) {
	t.Parallel()
	addr, ca := servers.ResetAfterHandshake(t, `INFO {"tls_required":true}`+"\r\n")
	checkErrors(t, map[string]string{"tls://" + addr + "?ca-file=" + ca: "set cert-file= and key-file="})
}

// logOf returns what a node logs until it has a lease.
func logOf(t *testing.T, url string) string {
	t.Helper()
	lines := make(logLines, 1000)
	node := openNode(t, url, store.WithLogger(slog.New(slog.NewTextHandler(lines, nil))))
	acquire(t, node, "worker")
	_ = node.Close() // which flushes the log

	var log strings.Builder
	for len(lines) > 0 {
		log.WriteString(<-lines)
	}
	return log.String()
}

type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func TestOneReplicaInAClusterIsLogged(t *testing.T) {
	t.Parallel()
	addr := startCluster(t)[0].addr
	for query, want := range map[string]int{"/a": 1, "/b?replicas=1": 0, "/c?replicas=3": 0} {
		if log := logOf(t, "nats://"+addr+query); strings.Count(log, "one replica in a cluster") != want {
			t.Errorf("%s: want %d warnings in the log:\n%s", query, want, log)
		}
	}
}

func TestLongMaxAgeWorksAndIsLogged(t *testing.T) {
	t.Parallel()
	addr := startConfigured(t, servers.FreeAddr(), withJetStream).addr
	_, err := connect(t, addr).CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "daily", TTL: 24 * time.Hour, LimitMarkerTTL: time.Hour})
	must(t, err)
	if log := logOf(t, "nats://"+addr+"/daily"); !strings.Contains(log, "KV_daily --max-age=0") || strings.Contains(log, "one replica") {
		t.Errorf("want a warning of max_age alone in the log:\n%s", log)
	}
}

// By nats stream purge --subject, while no node runs.
func TestWatchBeginsAfterTheNewestRecordWasPurged(t *testing.T) {
	t.Parallel()
	addr := startConfigured(t, servers.FreeAddr(), withJetStream).addr
	s := openStore(t, "nats://"+addr+"/leases")
	defer func() { must(t, s.Close()) }()
	storetest.First(t, s)
	for _, key := range []string{"kept", "purged"} {
		must(t, s.Swap(t.Context(), store.Record{Key: key, Value: "1"}))
	}
	stream, err := connect(t, addr).Stream(t.Context(), "KV_leases")
	must(t, err)
	must(t, stream.Purge(t.Context(), jetstream.WithPurgeSubject("$KV.leases.purged")))

	if all := storetest.First(t, s); len(all.Records) != 1 || all.Records[0].Key != "kept" || all.Forgot {
		t.Errorf("Watch tells %+v, want the record kept", all)
	}
}
