package target

import (
	"cmp"
	"os"

	"highlander/internal/connect/driver"
)

// proxyHint returns an addition to the error for a cluster that does not answer. The stores name a
// proxy in their own errors, but one that cannot reach the server may be silent for a minute.
func proxyHint(url string) string {
	server := driver.PackageOf(url)
	usesHTTP := server == driver.Etcd || server == driver.Kubernetes
	if !usesHTTP || cmp.Or(os.Getenv("HTTPS_PROXY"), os.Getenv("https_proxy")) == "" {
		return ""
	}
	return "; HTTPS_PROXY is set, so check that the proxy reaches the server, or that NO_PROXY has the server's host"
}
