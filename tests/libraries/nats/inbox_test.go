//go:build unix

package nats_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	client "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"highlander/internal/test/servers"
	"highlander/store"
)

// The other login has no right to the bucket. It learns a node's inbox from a heartbeat, as every login may that
// subscribes to all inboxes.
func TestOnlyWhatTheBucketHasSentIsBelieved(t *testing.T) {
	t.Parallel()
	addr := startConfigured(t, servers.FreeAddr(), withJetStream, `authorization { timeout: 60, users: [{user: app, password: secret},
		{user: other, password: secret, permissions: {publish: {deny: ["$KV.>", "$JS.API.*.*.KV_leases", "$JS.API.*.*.KV_leases.>"]}}}] }`).addr
	other := connect(t, "other:secret@"+addr)
	inboxes, err := other.Conn().SubscribeSync("_INBOX.*")
	must(t, err)
	stream, err := other.CreateStream(t.Context(), jetstream.StreamConfig{Name: "own", Subjects: []string{"id/a"}})
	must(t, err)
	_, err = other.Publish(t.Context(), "id/a", []byte("false"))
	must(t, err)

	s := openStore(t, url(addr, "leases"))
	defer func() { must(t, s.Close()) }()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for err = nil; err == nil; { // on a busy machine, a Watch may end because its consumer seems silent
		err = s.Watch(ctx, func(c store.Changes) {
			if len(c.Records) > 0 {
				t.Errorf("the watch reports %+v", c)
				cancel()
				return
			}
			heartbeat, err := inboxes.NextMsgWithContext(ctx)
			must(t, err)

			// The server refuses a forged acknowledgement subject, but not a consumer that delivers to the inbox.
			forged := &client.Msg{Subject: heartbeat.Subject, Reply: "$JS.ACK.KV_leases.name.1.1.1.1.0", Data: []byte("false")}
			must(t, other.Conn().PublishMsg(forged))
			_, err = stream.CreatePushConsumer(ctx, jetstream.ConsumerConfig{DeliverSubject: heartbeat.Subject, AckPolicy: jetstream.AckNonePolicy})
			must(t, err)
		})
	}
	if !strings.Contains(fmt.Sprint(err), `of the stream "own" has sent a message to this node's inbox`) {
		t.Errorf("the watch has ended with %v", err)
	}
}
