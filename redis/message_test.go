//go:build unix

package redis_test

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	client "github.com/redis/go-redis/v9"

	"highlander/internal/test/netproxy"
	"highlander/store"
	"highlander/store/storetest"
)

func TestOnlyWhatAWriterHasPublishedIsBelieved(t *testing.T) {
	t.Parallel()
	server := startServer(t, "--user", "other", "on", ">secret", "~other:*", "&*", "+@all", "-@dangerous")
	other := client.NewClient(&client.Options{Addr: server.addr(), Username: "other", Password: "secret", DialTimeout: patience, ReadTimeout: patience})
	closeLater(t, other)
	s := openStore(t, url(server.addr(), "highlander"))
	closeLater(t, s)
	must(t, s.Swap(t.Context(), store.Record{Key: "id/a", Value: "true"}))
	w := storetest.Watch(t, s)
	stored := w.All.Records[0]
	last, err := server.try(t, "HGET", "highlander", ".n").Int64()
	must(t, err)

	for i, records := range []string{
		"id/a\n1.1 false",
		"id/a\n" + stored.Revision + " false",
		"id/a\n",
		"id/b\n1.1 false",
		"id/b\n1.1 false\n.signature\n",
		"id/b\n1.1 false\n.signature\nda39a3ee5e6b4b0d3255bfef95601890afd80709",
		"id/a\n" + stored.Revision + " true", // unsigned, but true
	} {
		must(t, other.Publish(t.Context(), "highlander", fmt.Sprintf("\n%d\n%s", last+1+int64(i), records)).Err())
	}
	if got := w.Next(); got.All || !slices.Equal(got.Records, []store.Record{stored}) {
		t.Errorf("the watch reports %+v, want only %+v", got, stored)
	}
}

func TestSignedMessageCostsNoRead(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	reader, writer := openStore(t, url(server.addr(), "highlander")), openStore(t, url(server.addr(), "highlander"))
	closeLater(t, reader)
	closeLater(t, writer)
	must(t, writer.Swap(t.Context(), store.Record{Key: "id/a", Value: "1"}))
	server.do(t, "HDEL", "highlander", ".secret") // as in a hash that release 0.7 has stored
	server.do(t, "HINCRBY", "highlander", ".size", -1)
	w := storetest.Watch(t, reader)

	server.do(t, "CONFIG", "RESETSTAT")
	for i := range 5 {
		must(t, writer.Swap(t.Context(), store.Record{Key: fmt.Sprint("id/", i), Value: "größer"}))
		w.Next()
	}
	if !server.says(t, "cmdstat_evalsha:calls=6,", "INFO", "commandstats") {
		t.Errorf("want five writes, and one read of the new secret:\n%v", server.try(t, "INFO", "commandstats").Val())
	}
}

// With a round trip for each unsigned message, a distant node would see its own renewals too late.
func TestBacklogOfUnsignedMessagesIsCheckedTogetherAndReportedInOrder(t *testing.T) {
	t.Parallel()
	server := startServer(t)
	distant, err := netproxy.New(server.addr())
	must(t, err)
	t.Cleanup(distant.Close)
	s := openStore(t, url(distant.Addr(), "highlander"))
	closeLater(t, s)
	must(t, s.Swap(t.Context(), store.Record{Key: "id/first", Value: "1"}))
	w := storetest.Watch(t, s)
	distant.SetRoundTrip(100 * time.Millisecond)

	const messages = 60
	server.do(t, "CONFIG", "RESETSTAT")
	server.do(t, "EVAL", `
		for i = 0, ARGV[1] - 1 do
			local n = redis.call('hincrby', KEYS[1], '.n', 1)
			redis.call('hset', KEYS[1], 'id/' .. i, '1.1 stored')
			redis.call('publish', KEYS[1], '\n' .. n .. '\nid/' .. i .. '\n1.1 stored\nid/first\n1.1 forged')
		end
		return redis.call('hincrby', KEYS[1], '.size', ARGV[1])`, 1, "highlander", messages)
	for i := range messages {
		want := []store.Record{{Key: fmt.Sprint("id/", i), Revision: "1.1", Value: "stored"}}
		if got := w.Next(); !slices.Equal(got.Records, want) {
			t.Fatalf("the watch reports %+v, want %+v", got, want)
		}
	}

	calls := regexp.MustCompile(`cmdstat_evalsha:calls=(\d+)`).FindStringSubmatch(server.try(t, "INFO", "commandstats").String())
	if reads, _ := strconv.Atoi(calls[1]); reads > messages/2 {
		t.Errorf("%d messages cost %d reads", messages, reads)
	}
}
