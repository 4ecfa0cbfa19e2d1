package kubernetes

import (
	"net"
	"net/http"

	coordination "k8s.io/api/coordination/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/gentype"
	"k8s.io/client-go/rest"

	"highlander/internal/connect/redial"
)

// dial returns a client with connections of its own, which are made when they are needed.
func dial(config *kubeconfig) (rest.Interface, *transport, error) {
	access, err := config.access()
	if err != nil {
		return nil, nil, err
	}
	// Not redial.Dial: list repeats the dials, as it also has to for a client of the program.
	connections, err := newTransport(access, config.reload, (&net.Dialer{Timeout: redial.Limit}).DialContext, keepSilent)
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
