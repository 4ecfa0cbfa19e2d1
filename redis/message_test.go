//go:build unix

package redis_test

import (
	"fmt"
	"slices"
	"testing"

	client "github.com/redis/go-redis/v9"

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
		"id/a\n" + stored.Revision + " true", // as a release up to 0.7 would send it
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
	server.do(t, "HDEL", "highlander", ".secret") // as if a release up to 0.7 had written the hash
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
