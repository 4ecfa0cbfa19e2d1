package kubernetes

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/tools/clientcmd"

	"highlander/internal/connect/clusterurl"
	"highlander/internal/connect/smallfile"
	"highlander/kubernetes/internal/apiproxy"
	"highlander/store"
)

// defaultTTL lets a child with the default Shutdown survive about 10 s without the API server: the 8 s
// that a leader of client-go survives, and two seconds for a server that is slow when it returns.
const defaultTTL = 17 * time.Second

// New returns the cluster that a client of the program reaches, which Close leaves open. An
// error is a bad argument or option. The default TTL is 17 s.
//
// If leases comes from a clientset, the cluster's requests are exempt from its rate limit
// (rest.Config.QPS), so that renewals do not wait behind other requests. If you pass a wrapper of
// your own, set QPS to -1.
//
// The cluster uses the client's connections. client-go keeps a silent connection for 45 s, which is
// longer than the default TTL. Set the environment variables HTTP2_READ_IDLE_TIMEOUT_SECONDS and
// HTTP2_PING_TIMEOUT_SECONDS to 2, or use [Open].
func New(leases Leases, opts ...store.Option) (*store.Cluster, error) {
	return NewWithPrefix(leases, "", opts...)
}

// NewWithPrefix is like [New], but lets several clusters share a namespace: nodes with different
// prefixes do not see each other. A prefix has at most 40 characters from a-z, 0-9 and "-", and
// must not begin or end with "-". With an empty prefix, NewWithPrefix is the same as New.
func NewWithPrefix(leases Leases, prefix string, opts ...store.Option) (*store.Cluster, error) {
	if leases == nil {
		return nil, errors.New("the client is nil")
	}
	if err := checkPrefix(prefix); err != nil {
		return nil, err
	}
	if l, ok := leases.(interface{ GetNamespace() string }); ok { // such as the client of a clientset
		if err := checkNamespace(l.GetNamespace()); err != nil {
			return nil, err
		}
	}
	route := apiproxy.Route(leases)
	if l, ok := leases.(generatedClient); ok {
		leases = newLeases(l.GetClient(), l.GetNamespace())
	}
	s := &kubernetesStore{leases: leases, layout: layout{prefix}, route: route}
	return store.New(s, store.Options{TTL: defaultTTL}.With(opts...))
}

// Open returns the cluster of a URL:
//
//	kubernetes://NAMESPACE/PREFIX?name=N&ttl=17s&kubeconfig=FILE&context=C
//
// The credentials are those of a kubeconfig, which is found as kubectl finds it; without one, in
// a pod, those of its service account. Without NAMESPACE it is that of the kubeconfig's context,
// or the pod's own. PREFIX is optional: see NewWithPrefix. An option overrides what the URL says.
// An error is a bad URL, kubeconfig or option.
func Open(url string, opts ...store.Option) (*store.Cluster, error) {
	prefix, context := "", ""
	o := store.Options{TTL: defaultTTL}
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	url, err := clusterurl.Clean(url)
	if err != nil {
		return nil, err
	}
	u, err := clusterurl.ParseAs("kubernetes://NAMESPACE/PREFIX", url,
		clusterurl.String("name", &o.Name),
		clusterurl.TTL(&o.TTL),
		clusterurl.RideOut(&o.RideOut),
		clusterurl.Selector("prefix", &prefix), // in place of the path
		clusterurl.String("kubeconfig", &rules.ExplicitPath),
		clusterurl.String("context", &context),
	)
	if err != nil {
		return nil, err
	}
	path := strings.Trim(u.Path, "/")
	if prefix != "" && path != "" {
		return nil, fmt.Errorf("the prefix is given twice, as the path %q and as prefix=%q; one is allowed", path, prefix)
	}
	prefix = cmp.Or(prefix, path)
	if err := checkPrefix(prefix); err != nil {
		return nil, err
	}
	config, err := loadKubeconfig(rules, context)
	if err != nil {
		return nil, kubeconfigError(err)
	}
	namespace := u.Host
	if namespace == "" {
		if namespace, _, err = config.Namespace(); err != nil {
			return nil, kubeconfigError(err)
		}
	}
	if err := checkNamespace(namespace); err != nil {
		return nil, err
	}
	client, connections, err := dial(config)
	if err != nil {
		return nil, kubeconfigError(err)
	}
	s := &kubernetesStore{leases: newLeases(client, namespace), layout: layout{prefix}, transport: connections}
	return store.New(s, o.With(opts...))
}

func checkPrefix(prefix string) error {
	if prefix != "" && (len(prefix) > maxPrefixLen || len(validation.IsDNS1123Label(prefix)) > 0) {
		return fmt.Errorf("prefix %q: at most %d characters are allowed: a-z, 0-9, and '-' between them", prefix, maxPrefixLen)
	}
	return nil
}

func checkNamespace(namespace string) error {
	if wrong := validation.IsDNS1123Label(namespace); len(wrong) > 0 {
		return fmt.Errorf("namespace %q: %s", namespace, wrong[0])
	}
	return nil
}

// kubeconfigError says in one line what is wrong with the kubeconfig.
func kubeconfigError(err error) error {
	switch empty := clientcmd.IsEmptyConfig(err); {
	case empty && os.Getenv("KUBERNETES_SERVICE_HOST") != "":
		err = errors.New("this pod has no service account token: set automountServiceAccountToken: true in its spec, or give kubeconfig=FILE")
	case empty:
		err = errors.New("this is no pod, and there is no kubeconfig: give one as kubeconfig=FILE, or in KUBECONFIG")
	case strings.Contains(err.Error(), "invalid 'proxy-url'"): // client-go quotes it with its password
		err = errors.New("kubeconfig: proxy-url is invalid: an http://, https:// or socks5:// URL is allowed, with the special characters of its password escaped")
	case strings.Contains(err.Error(), "no Auth Provider found"): // it has no type
		err = fmt.Errorf("kubeconfig: %w; as in kubectl, only oidc is allowed: use an exec plug-in, such as gke-gcloud-auth-plugin for gcp or kubelogin for azure", err)
	default:
		err = fmt.Errorf("kubeconfig: %s", strings.Join(strings.Fields(err.Error()), " "))
	}
	return smallfile.Error{Err: err}
}
