package kubernetes_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	coordination "k8s.io/api/coordination/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/servers"
	"highlander/kubernetes"
	"highlander/store"
)

func TestCluster(t *testing.T) {
	sharedServer(t) // it outlives the checks
	own := sync.OnceValue(func() *servers.Kubernetes { return startServer(t) })
	highlandertest.TestCluster(t, func(t *testing.T) highlandertest.Fixture {
		var server *servers.Kubernetes // nil for the checks that do nothing to it
		admin := sharedServer(t)
		if strings.Contains(t.Name(), "/Faults") {
			server = own()
			admin = adminOf(server)
		}
		n := newNamespace(t, admin)
		f := netproxy.Fixture(t, server, n.addr(), 6*time.Second, func(addr string, options ...store.Option) (*store.Cluster, error) {
			return kubernetes.Open(n.urlAt(addr), options...)
		})
		f.Faults = append(f.Faults, highlandertest.Fault{Name: "the rights are taken away", Do: func(*testing.T, highlander.Cluster, string) (allow func()) {
			n.rights.deny()
			return n.rights.allow
		}})
		f.Faults = append(f.Faults, netproxy.Edits(f.TTL,
			highlandertest.Fault{Name: "all objects are deleted", Do: func(t *testing.T, _ highlander.Cluster, _ string) func() {
				must(t, n.leases().DeleteCollection(t.Context(), meta.DeleteOptions{}, meta.ListOptions{}))
				return func() {}
			}},
			highlandertest.Fault{Name: "the object is emptied", Do: func(_ *testing.T, _ highlander.Cluster, id string) func() {
				n.edit("highlander.id."+id, func(o *coordination.Lease) { o.Spec = coordination.LeaseSpec{} })
				return func() {}
			}},
		)...)
		return f
	})
}
