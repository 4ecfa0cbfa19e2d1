package kubernetes

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"time"

	coordination "k8s.io/api/coordination/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/gentype"
	"k8s.io/client-go/rest"

	"highlander/internal/connect/httpproxy"
	"highlander/internal/connect/redial"
)

const (
	// A list that has no connection after redialAfter starts another dial, up to maxDials.
	redialAfter = 300 * time.Millisecond
	maxDials    = 30
)

var errNoConnection = redial.Unreachable(errors.New("connecting to the API server timed out: check its address, and that no firewall or NetworkPolicy blocks it"))

// dial returns a client with connections of its own, which are made when they are needed.
func dial(config *kubeconfig) (rest.Interface, *transport, error) {
	access, err := config.access()
	if err != nil {
		return nil, nil, err
	}
	// Not redial.Dial: list repeats the dials, as it also has to for a client of the program.
	connections, err := newTransport(access, config.reload, (&net.Dialer{Timeout: redial.Limit}).DialContext)
	if err != nil {
		return nil, nil, err
	}

	access.ContentType = runtime.ContentTypeProtobuf
	access.APIPath, access.GroupVersion = "/apis", &coordination.SchemeGroupVersion
	access.NegotiatedSerializer = serializer.NewCodecFactory(newScheme()).WithoutConversion()
	client, err := rest.RESTClientForConfigAndClient(access, &http.Client{Transport: connections})
	return client, connections, err
}

// newScheme returns a scheme that knows nothing but leases. That of a clientset has all types
// of Kubernetes, and makes a program much larger.
func newScheme() *runtime.Scheme {
	scheme := runtime.NewScheme()
	meta.AddToGroupVersion(scheme, schema.GroupVersion{Version: "v1"})
	utilruntime.Must(coordination.AddToScheme(scheme))
	return scheme
}

// generatedClient is the Leases of a clientset.
type generatedClient interface {
	GetClient() rest.Interface
	GetNamespace() string
}

func newLeases(client rest.Interface, namespace string) Leases {
	return gentype.NewClientWithList("leases", promptClient{client}, runtime.NewParameterCodec(newScheme()), namespace,
		func() *coordination.Lease { return &coordination.Lease{} },
		func() *coordination.LeaseList { return &coordination.LeaseList{} },
		gentype.PrefersProtobuf[*coordination.Lease]())
}

// promptClient sends requests without the client-side rate limit, behind which a renewal could
// wait until its lease has expired. It also leaves the retries of reads to the node: client-go
// sleeps for a second or more after a broken connection, or while a restarted server fills its
// cache. Writes still honour Retry-After.
type promptClient struct{ rest.Interface }

func (c promptClient) Get() *rest.Request    { return c.Interface.Get().Throttle(nil).MaxRetries(0) }
func (c promptClient) Post() *rest.Request   { return c.Interface.Post().Throttle(nil) }
func (c promptClient) Put() *rest.Request    { return c.Interface.Put().Throttle(nil) }
func (c promptClient) Delete() *rest.Request { return c.Interface.Delete().Throttle(nil) }

// list lists the objects that match a selector. A dial that began during an outage may hang long
// after it, so list does not wait for one dial alone. net/http keeps dialing for a cancelled
// request, and gives the first connection that succeeds to the request that waits then.
func (s *kubernetesStore) list(ctx context.Context, selector string) (all *coordination.LeaseList, err error) {
	for range maxDials {
		if all, err = s.listIfConnected(ctx, selector); !errors.Is(err, errNoConnection) {
			break
		}
	}
	return all, err
}

// listIfConnected returns errNoConnection if it has waited redialAfter for a connection.
func (s *kubernetesStore) listIfConnected(ctx context.Context, selector string) (*coordination.LeaseList, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	giveUp := time.AfterFunc(redialAfter, func() { cancel(errNoConnection) })
	giveUp.Stop() // until the request asks for a connection
	defer giveUp.Stop()
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { giveUp.Reset(redialAfter) },
		GotConn: func(httptrace.GotConnInfo) { giveUp.Stop() },
	})
	all, err := s.leases.List(ctx, meta.ListOptions{LabelSelector: selector})
	if err != nil && ctx.Err() != nil {
		if proxied, ok := errors.AsType[*httpproxy.Error](err); ok && errors.Is(proxied, context.Cause(ctx)) {
			return nil, proxied
		}
		return nil, context.Cause(ctx)
	}
	return all, err
}
