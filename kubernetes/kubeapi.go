package kubernetes

import (
	"errors"
	"net/http"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"highlander/internal/connect/kubeapi"
	"highlander/internal/connect/redial"
)

func init() { kubeapi.Open = openAPI }

// openAPI implements [kubeapi.Open].
func openAPI() (kubeapi.Server, error) {
	server, err := loadServer()
	switch {
	case clientcmd.IsEmptyConfig(err):
		return server, errors.New("there is no service account token and no kubeconfig: run this in a pod with automountServiceAccountToken: true")
	case err != nil:
		return server, kubeconfigError(err)
	}
	return server, checkNamespace(server.Namespace)
}

func loadServer() (server kubeapi.Server, err error) {
	config, err := loadKubeconfig(clientcmd.NewDefaultClientConfigLoadingRules(), "")
	if err != nil {
		return server, err
	}
	if server.Namespace, _, err = config.Namespace(); err != nil {
		return server, err
	}

	access, err := config.access()
	if err != nil {
		return server, err
	}
	if server.URL, _, err = rest.DefaultServerUrlFor(access); err != nil {
		return server, err
	}
	connections, err := newTransport(access, config.reload, redial.Dial, pingTimeout)
	server.Client = &http.Client{Transport: connections}
	return server, err
}
