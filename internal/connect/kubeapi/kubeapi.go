// Package kubeapi lets the command reach the API server of Kubernetes with the credentials and
// the connections of package kubernetes, which does not export them.
package kubeapi

import (
	"net/http"
	"net/url"
)

// Server is an API server, as this process may use it.
type Server struct {
	URL       *url.URL
	Client    *http.Client // adds the credentials
	Namespace string       // of the pod, or of the kubeconfig's context
}

// Open finds the server as kubectl does, without connecting to it. Package kubernetes sets it when
// it is imported.
var Open func() (Server, error)
