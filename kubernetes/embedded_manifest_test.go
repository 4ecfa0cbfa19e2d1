package kubernetes_test

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net/url"
	"os"
	"path"
	"strconv"
	"testing"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/yaml"
)

// createFromFile sends each document of a manifest to the server as it is, so that the server
// refuses unknown fields.
func (n *namespace) createFromFile(name string) {
	n.t.Helper()
	manifest, err := os.ReadFile(name)
	must(n.t, err)
	collections := map[string]string{
		"Secret":     "/api/v1/namespaces/" + n.name + "/secrets",
		"Service":    "/api/v1/namespaces/" + n.name + "/services",
		"Deployment": "/apis/apps/v1/namespaces/" + n.name + "/deployments",
	}

	documents := yaml.NewYAMLReader(bufio.NewReader(bytes.NewReader(manifest)))
	for {
		document, err := documents.Read()
		if errors.Is(err, io.EOF) {
			return
		}
		must(n.t, err)
		var object meta.TypeMeta
		must(n.t, yaml.Unmarshal(document, &object))
		request := n.admin.CoreV1().RESTClient().Post().AbsPath(collections[object.Kind]).Param("fieldValidation", "Strict")
		must(n.t, request.SetHeader("Content-Type", "application/yaml").Body(document).Do(n.t.Context()).Error())
	}
}

func TestTheManifestOfTheEmbeddedClusterIsAccepted(t *testing.T) {
	t.Parallel()
	n := newNamespace(t, sharedServer(t))
	n.createFromFile("../docs/embedded-kubernetes.yaml")

	ctx, opts := t.Context(), meta.GetOptions{}
	workers, err := n.admin.AppsV1().Deployments(n.name).Get(ctx, "worker", opts)
	must(t, err)
	pod := workers.Spec.Template
	container := pod.Spec.Containers[0]
	cluster, err := url.Parse(container.Env[0].Value)
	must(t, err)

	service, err := n.admin.CoreV1().Services(n.name).Get(ctx, cluster.Query().Get("join"), opts)
	must(t, err)
	if service.Spec.ClusterIP != core.ClusterIPNone || !service.Spec.PublishNotReadyAddresses {
		t.Errorf("the name of the Service does not resolve to all pods: %+v", service.Spec)
	}
	if !labels.SelectorFromSet(service.Spec.Selector).Matches(labels.Set(pod.Labels)) {
		t.Errorf("the Service selects %v, and the pods have %v", service.Spec.Selector, pod.Labels)
	}
	for _, port := range service.Spec.Ports {
		if strconv.Itoa(int(port.Port)) != cluster.Port() {
			t.Errorf("the Service has port %d, and the nodes listen on %s", port.Port, cluster.Port())
		}
	}

	secret, err := n.admin.CoreV1().Secrets(n.name).Get(ctx, pod.Spec.Volumes[0].Secret.SecretName, opts)
	must(t, err)
	keyFile := cluster.Query().Get("key-file")
	if path.Dir(keyFile) != container.VolumeMounts[0].MountPath || secret.Data[path.Base(keyFile)] == nil {
		t.Errorf("the Secret does not provide %s", keyFile)
	}
}
