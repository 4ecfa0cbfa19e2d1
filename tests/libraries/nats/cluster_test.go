//go:build unix

package nats_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/test/netproxy"
	"highlander/nats"
	"highlander/store"
)

func TestCluster(t *testing.T) {
	server := startServer(t)
	buckets := 0
	highlandertest.TestCluster(t, func(t *testing.T) highlandertest.Fixture {
		buckets++
		bucket := fmt.Sprint("test-", buckets)
		ttl := 4 * time.Second
		if strings.HasSuffix(t.Name(), "/the_bucket_is_deleted") {
			ttl *= 5 // the lease must outlast the creation of a bucket, which takes seconds on a busy machine
		}
		f := netproxy.Fixture(t, server, server.addr, ttl, func(addr string, options ...store.Option) (*store.Cluster, error) {
			return nats.Open(url(addr, bucket), options...)
		})
		f.Faults = append(f.Faults, highlandertest.Fault{Name: "the credentials are denied", Do: func(t *testing.T, _ highlander.Cluster, _ string) (allow func()) {
			must(t, server.setPassword("another"))
			return func() { must(t, server.setPassword("secret")) }
		}})
		f.Faults = append(f.Faults, netproxy.Edits(f.TTL, harms(server, bucket)...)...)
		return f
	})
}

// harms are what somebody can do with the nats command.
func harms(server *natsServer, bucketName string) []highlandertest.Fault {
	harm := func(name string, do func(t *testing.T, js jetstream.JetStream, bucket jetstream.KeyValue, id string)) highlandertest.Fault {
		return highlandertest.Fault{Name: name, Do: func(t *testing.T, node highlander.Cluster, id string) func() {
			js := connect(t, "app:secret@"+server.addr)
			bucket, err := js.KeyValue(t.Context(), bucketName)
			must(t, err)
			do(t, js, bucket, "id/"+id)
			return func() {}
		}}
	}
	put := func(value string) func(*testing.T, jetstream.JetStream, jetstream.KeyValue, string) {
		return func(t *testing.T, _ jetstream.JetStream, bucket jetstream.KeyValue, id string) {
			_, err := bucket.PutString(t.Context(), id, value)
			must(t, err)
		}
	}
	return []highlandertest.Fault{
		harm("its record is overwritten", put("mine!")),
		harm("its record is emptied", put("")),
		harm("its record is deleted", func(t *testing.T, _ jetstream.JetStream, bucket jetstream.KeyValue, id string) {
			must(t, bucket.Delete(t.Context(), id))
		}),
		// Nothing is promised to a node that starts before the holder has put its record
		// back, see docs/clusters/nats.md.
		harm("the bucket is deleted", func(t *testing.T, js jetstream.JetStream, bucket jetstream.KeyValue, id string) {
			held, err := bucket.Get(t.Context(), id)
			must(t, err)
			must(t, js.DeleteKeyValue(t.Context(), bucketName))
			awaitHolder(t, bucket, id, holderIn(held))
		}),
	}
}

// holderIn returns the holder that the record of an id names.
func holderIn(record jetstream.KeyValueEntry) string {
	var id struct{ Holder string }
	_ = json.Unmarshal(record.Value(), &id)
	return id.Holder
}

func awaitHolder(t *testing.T, bucket jetstream.KeyValue, id, holder string) {
	t.Helper()
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if record, err := bucket.Get(t.Context(), id); err == nil && holderIn(record) == holder {
			return
		}
	}
	t.Fatalf("%s has not put its record back after %v", holder, patience)
}

func url(addr, bucket string) string { return "nats://app:secret@" + addr + "/" + bucket }
