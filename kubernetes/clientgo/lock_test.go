package clientgo

import (
	"net/http"
	"testing"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"highlander/internal/test/proxytest"
	"highlander/internal/test/suite"
)

func TestErrorsOfTheLockNameTheProxy(t *testing.T) {
	p := proxytest.Start(t)
	p.Refuse("kube.test", http.StatusForbidden)
	for _, server := range []string{"http://kube.test", "https://kube.test"} {
		client, err := coordination.NewForConfig(&rest.Config{Host: server, Proxy: http.ProxyURL(p.URL)})
		suite.Must(t, err)
		lease := &resourcelock.LeaseLock{LeaseMeta: meta.ObjectMeta{Namespace: "jobs", Name: "lock"}, Client: client}
		lock := &timedLock{Interface: lease, route: routeOf(lease)}

		_, _, err = lock.Get(t.Context())
		p.Check(t, err, "Forbidden")
		p.Check(t, lock.Create(t.Context(), resourcelock.LeaderElectionRecord{}), "Forbidden")
	}
}
