package endpoint

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"highlander/internal/connect/kubeapi"
)

// The objects of the API, with only the fields that are needed. Package k8s.io/api/core would add
// megabytes to the binary, and its initialization to every guard that has a session.
type (
	service struct {
		meta.ObjectMeta `json:"metadata"`
		Spec            struct {
			Type                  string            `json:"type"`
			Selector              map[string]string `json:"selector"`
			ClusterIP             string            `json:"clusterIP"`
			IPFamilies            []family          `json:"ipFamilies"`
			Ports                 []servicePort     `json:"ports"`
			InternalTrafficPolicy string            `json:"internalTrafficPolicy"`
			ExternalTrafficPolicy string            `json:"externalTrafficPolicy"`
		} `json:"spec"`
	}

	servicePort struct {
		port
		TargetPort intstr.IntOrString `json:"targetPort"`
	}

	pod struct {
		Spec struct {
			NodeName       string      `json:"nodeName"`
			Containers     []container `json:"containers"`
			InitContainers []container `json:"initContainers"`
		} `json:"spec"`
	}

	container struct {
		RestartPolicy string `json:"restartPolicy"`
		Ports         []struct {
			Name          string `json:"name"`
			Protocol      string `json:"protocol"`
			ContainerPort int32  `json:"containerPort"`
		} `json:"ports"`
	}

	endpointSlice struct {
		meta.ObjectMeta `json:"metadata"`
		AddressType     family     `json:"addressType"`
		Endpoints       []endpoint `json:"endpoints"`
		Ports           []port     `json:"ports"`
	}

	endpoint struct {
		Addresses  []string   `json:"addresses"`
		Conditions conditions `json:"conditions"`
		NodeName   string     `json:"nodeName,omitempty"`
		TargetRef  reference  `json:"targetRef,omitzero"`
	}

	conditions struct {
		Ready       bool `json:"ready"`
		Serving     bool `json:"serving"`
		Terminating bool `json:"terminating"`
	}

	reference struct {
		Kind      string `json:"kind"`
		Namespace string `json:"namespace"`
		Name      string `json:"name"`
	}

	port struct {
		Name        string `json:"name"`
		Protocol    string `json:"protocol"`
		AppProtocol string `json:"appProtocol,omitempty"`
		Port        int32  `json:"port"`
	}
)

// family is an IP family, as the API spells it.
type family string

const (
	ipv4 family = "IPv4"
	ipv6 family = "IPv6"
)

const maxResponse = 4 << 20 // above the largest object that the server stores

var requestTimeout = 5 * time.Second // longer in tests

// errUnavailable is matched by the errors that say nothing about the configuration.
var errUnavailable = errors.New("the API server is unavailable")

// refusal is an answer of the API server with a status other than success.
type refusal struct {
	code    int
	message string
}

func (r refusal) Error() string { return r.message }

func hasStatus(err error, code int) bool {
	r, ok := errors.AsType[refusal](err)
	return ok && r.code == code
}

// client makes requests in one namespace. With dryRun, the server checks a write and discards it.
type client struct {
	kubeapi.Server
	dryRun bool
}

func (c client) getService(ctx context.Context, name string) (s service, err error) {
	err = c.do(ctx, http.MethodGet, c.path("api/v1", "services/"+name), nil, &s)
	return s, err
}

func (c client) getPod(ctx context.Context, name string) (p pod, err error) {
	err = c.do(ctx, http.MethodGet, c.path("api/v1", "pods/"+name), nil, &p)
	return p, err
}

// getSlice returns the zero value for a slice that does not exist.
func (c client) getSlice(ctx context.Context, name string) (s endpointSlice, err error) {
	err = c.do(ctx, http.MethodGet, c.slicesPath()+"/"+name, nil, &s)
	if hasStatus(err, http.StatusNotFound) {
		return endpointSlice{}, nil
	}
	return s, err
}

// putSlice replaces the slice if it still has the resource version of s. Without a version, it
// creates the slice unless that exists. Otherwise the error has the status Conflict or NotFound.
func (c client) putSlice(ctx context.Context, s endpointSlice) error {
	body, err := json.Marshal(s)
	if err != nil {
		return err
	}
	if s.ResourceVersion == "" {
		return c.do(ctx, http.MethodPost, c.slicesPath(), body, nil)
	}
	return c.do(ctx, http.MethodPut, c.slicesPath()+"/"+s.Name, body, nil)
}

// isOutdated reports whether putSlice has failed because the slice has changed since it was read.
func isOutdated(err error) bool {
	return hasStatus(err, http.StatusConflict) || hasStatus(err, http.StatusNotFound)
}

func (c client) slicesPath() string { return c.path("apis/discovery.k8s.io/v1", "endpointslices") }

func (c client) path(group, resource string) string {
	return group + "/namespaces/" + c.Namespace + "/" + resource
}

// do makes one request, and decodes the answer into result unless that is nil.
func (c client) do(ctx context.Context, method, path string, body []byte, result any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	url := c.URL.JoinPath(path)
	if c.dryRun && body != nil {
		url.RawQuery = "dryRun=All"
	}
	request, err := http.NewRequestWithContext(ctx, method, url.String(), bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Accept", "application/json")
	request.Header.Set("Content-Type", "application/json")

	response, err := c.Client.Do(request)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnavailable, err)
	}
	defer func() { _ = response.Body.Close() }()
	answer, err := io.ReadAll(io.LimitReader(response.Body, maxResponse))

	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", errUnavailable, err)
	case response.StatusCode >= http.StatusMultipleChoices:
		return errorOf(response, answer)
	case result == nil:
		return nil
	}
	return json.Unmarshal(answer, result)
}

func errorOf(response *http.Response, answer []byte) error {
	var status meta.Status
	_ = json.Unmarshal(answer, &status) // a proxy may answer with anything
	err := refusal{code: response.StatusCode, message: cmp.Or(status.Message, response.Status)}

	switch {
	case err.code >= http.StatusInternalServerError, err.code == http.StatusTooManyRequests:
		return fmt.Errorf("%w: %w", errUnavailable, err)
	case err.code == http.StatusUnauthorized:
		return fmt.Errorf("the API server does not accept the credentials: %w", err)
	}
	return err
}
