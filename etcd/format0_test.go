package etcd_test

import (
	"fmt"
	"testing"
)

// format0 returns the keys that nodes of format 0 wrote: one ran "worker" and released it, and two
// were killed while one held "Mail/Out queue".
func format0(workerToken uint64) map[string]string {
	const rest = `"number":1,"ttl":"12s","since":"2026-12-25T18:39:19.686747951Z"}`
	return map[string]string{
		"claim/3be0a2ae7f7e5ffa/Mail%2FOut%20queue/1": `{"state":"held","node":"vm#d8e644d8318393bc","lease":"3be0a2ae7f7e5ffa",` + rest,
		"claim/3be0a2ae7f7e5fff/Mail%2FOut%20queue/1": `{"state":"held","node":"vm#3b827d3a55af55c7","lease":"3be0a2ae7f7e5fff",` + rest,
		"held/Mail%2FOut%20queue":                     `{"state":"held","node":"vm#d8e644d8318393bc","lease":"3be0a2ae7f7e5ffa",` + rest,
		"held/worker":                                 fmt.Sprintf(`{"state":"released","token":%d,"node":"vm#a275dd21b55eb20c","lease":"3be0a2ae7f7e5ff3",`, workerToken) + rest,
		"node/3be0a2ae7f7e5ffa":                       `{"name":"vm#d8e644d8318393bc","since":"2026-12-25T18:39:19.681734655Z","ttl":"12s"}`,
	}
}

func TestKeysOfFormat0BlockNothingAndTheirTokensCarryOver(t *testing.T) {
	t.Parallel()
	server := startServer(t, 1)
	client := admin(t, server)
	for _, token := range []uint64{206, 1 << 52} { // the second one after a restore with a large --bump-revision
		prefix := fmt.Sprint("/", token, "/")
		for key, value := range format0(token) {
			_, err := client.Put(t.Context(), prefix+key, value)
			must(t, err)
		}
		c := open(t, server.URL()+prefix+"?ttl=10m") // a wait for a TTL fails the test
		if got := acquire(t, c, "worker").Token(); got <= token {
			t.Errorf("the token fell from %d to %d", token, got)
		}
		acquire(t, c, "Mail/Out queue")

		members, err := c.Members(t.Context())
		must(t, err)
		holders, err := c.Holders(t.Context())
		must(t, err)
		if len(members) != 1 || len(holders) != 2 {
			t.Errorf("members %v and holders %v; want one and two", members, holders)
		}
	}
}
