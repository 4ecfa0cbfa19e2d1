package kubernetes_test

import (
	"encoding/json"
	"fmt"
	"testing"

	coordination "k8s.io/api/coordination/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// format0 has the objects that nodes of format 0 wrote: one ran "worker" and released it, and one
// was killed while it held "Mail/Out queue". The token of "worker" is left open.
const format0 = `[
{"metadata": {"name": "worker-q7v2o3t7gfsfgqcf", "labels": {"app.kubernetes.io/managed-by": "highlander"},
  "annotations": {"highlander/id": "worker", "highlander/released": "%[1]d", "highlander/token": "%[1]d"}},
 "spec": {"holderIdentity": "", "leaseDurationSeconds": 15, "renewTime": "2026-12-25T18:39:26.336104Z", "leaseTransitions": 2}},
{"metadata": {"name": "mail-out-queue-fnluwjgcv3vk7ec4", "labels": {"app.kubernetes.io/managed-by": "highlander"},
  "annotations": {"highlander/id": "Mail/Out queue", "highlander/token": "1"}},
 "spec": {"holderIdentity": "vm#9368a5ddc95df28a", "leaseDurationSeconds": 15, "renewTime": "2026-12-25T18:39:28.958990Z", "leaseTransitions": 1}}
]`

func TestObjectsOfFormat0BlockNothingAndTheirTokensCarryOver(t *testing.T) {
	t.Parallel()
	for _, token := range []uint64{2, 1 << 52} { // the second one was raised by hand
		n := newNamespace(t, sharedServer(t))
		var objects []*coordination.Lease
		must(t, json.Unmarshal(fmt.Appendf(nil, format0, token), &objects))
		for _, o := range objects {
			_, err := n.leases().Create(t.Context(), o, meta.CreateOptions{})
			must(t, err)
		}
		c := open(t, n.url(n.access)+"&ttl=10m") // a wait for a TTL fails the test
		if got := acquire(t, c, "worker", 0).Token(); got <= token {
			t.Errorf("the token fell from %d to %d", token, got)
		}
		acquire(t, c, "Mail/Out queue", 0)

		holders, err := c.Holders(t.Context())
		must(t, err)
		if len(holders) != 2 {
			t.Errorf("the holders are %v, want two", holders)
		}
	}
}
