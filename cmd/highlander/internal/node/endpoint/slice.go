package endpoint

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

const (
	serviceLabel   = "kubernetes.io/service-name"
	managerLabel   = "endpointslice.kubernetes.io/managed-by"
	headlessLabel  = "service.kubernetes.io/headless" // kube-proxy skips such a slice
	holderNote     = "highlander/holder"              // the node that wrote the slice
	tokenNote      = "highlander/token"               // its token; it stays when the address is withdrawn
	challengerNote = "highlander/challenger"          // see [Publisher.challenge]
)

// wantedSlices returns the slices by which the Service reaches this pod, without a holder. An error
// may come with the slices of the IP families that do work.
func (p *Publisher) wantedSlices(ctx context.Context) ([]endpointSlice, error) {
	svc, err := p.api.getService(ctx, p.service)
	switch {
	case hasStatus(err, http.StatusNotFound):
		return nil, fmt.Errorf("it does not exist in the namespace %q; create it, without a selector", p.api.Namespace)
	case err != nil:
		return nil, err
	case len(svc.Spec.Selector) > 0:
		return nil, errors.New("it has a selector, and so reaches every replica; create it again without one")
	case svc.Spec.Type == "ExternalName":
		return nil, errors.New("it has the type ExternalName; ClusterIP, NodePort and LoadBalancer are allowed")
	}

	var own pod
	if reason := svc.needsPod(); reason != "" {
		if own, err = p.api.getPod(ctx, p.self.nameOrHost()); err != nil {
			return nil, fmt.Errorf("its %s needs this pod, which %s names: %w", reason, nameEnv, err)
		}
	}
	ports, err := targetPorts(svc, own)
	if err != nil {
		return nil, err
	}

	var wanted []endpointSlice
	var missing family
	for _, family := range svc.Spec.IPFamilies {
		if address, ok := p.self.addresses[family]; ok {
			wanted = append(wanted, newSlice(svc, family, ports, p.endpoint(address, own)))
		} else {
			missing = family
		}
	}

	// A headless Service without a selector has both families, even in a cluster that has one.
	if missing != "" && (!svc.isHeadless() || len(wanted) == 0) {
		return wanted, fmt.Errorf("it needs an %s address, and %s has none; set that from status.podIPs, or change the Service's ipFamilies", missing, ipEnv)
	}
	return wanted, nil
}

func (p *Publisher) endpoint(address string, own pod) endpoint {
	e := endpoint{Addresses: []string{address}, Conditions: conditions{Ready: true, Serving: true}, NodeName: own.Spec.NodeName}
	if p.self.name != "" {
		e.TargetRef = reference{Kind: "Pod", Namespace: p.api.Namespace, Name: p.self.name}
	}
	return e
}

func (s service) isHeadless() bool { return s.Spec.ClusterIP == "None" }

// needsPod returns the setting for which the pod has to be read, or "".
func (s service) needsPod() string {
	switch {
	case slices.ContainsFunc(s.Spec.Ports, func(p servicePort) bool { return p.TargetPort.Type == intstr.String }):
		return "named targetPort"
	case s.Spec.InternalTrafficPolicy == "Local", s.Spec.ExternalTrafficPolicy == "Local":
		return "traffic policy Local"
	}
	return ""
}

// targetPorts returns the ports of the Service, with the numbers that they have in the pod.
func targetPorts(svc service, own pod) ([]port, error) {
	var ports []port
	for _, p := range svc.Spec.Ports {
		p.Port = p.TargetPort.IntVal // the server fills it in if it was left out
		if p.TargetPort.Type == intstr.String {
			if p.Port = own.portNamed(p.TargetPort.StrVal, p.Protocol); p.Port == 0 {
				return nil, fmt.Errorf("it has the targetPort %q, and no container of this pod has a %s port of that name", p.TargetPort.StrVal, p.Protocol)
			}
		}
		ports = append(ports, p.port)
	}
	return ports, nil
}

// portNamed returns the number of a port, or zero. Of the init containers, only sidecars count.
func (p pod) portNamed(name, protocol string) int32 {
	sidecars := slices.DeleteFunc(slices.Clone(p.Spec.InitContainers), func(c container) bool { return c.RestartPolicy != "Always" })
	for _, c := range slices.Concat(p.Spec.Containers, sidecars) {
		for _, port := range c.Ports {
			if port.Name == name && port.Protocol == protocol {
				return port.ContainerPort
			}
		}
	}
	return 0
}

func newSlice(svc service, family family, ports []port, e endpoint) endpointSlice {
	labels := map[string]string{serviceLabel: svc.Name, managerLabel: "highlander"}
	if svc.isHeadless() {
		labels[headlessLabel] = ""
	}

	return endpointSlice{
		Name:            svc.Name + "-highlander-" + strings.ToLower(string(family)),
		Labels:          labels,
		OwnerReferences: []meta.OwnerReference{{APIVersion: "v1", Kind: "Service", Name: svc.Name, UID: svc.UID}},
		AddressType:     family,
		Endpoints:       []endpoint{e},
		Ports:           ports,
	}
}

func (s endpointSlice) holder() string { return s.Annotations[holderNote] }

// token returns the token of the slice's holder, or zero if there is no valid one.
func (s endpointSlice) token() uint64 {
	token, err := strconv.ParseUint(s.Annotations[tokenNote], 10, 64)
	if err != nil {
		return 0
	}
	return token
}

// replacing returns s as a holder writes it over stored. It keeps the version of stored, and the
// labels and annotations that others have added.
func (s endpointSlice) replacing(stored endpointSlice, node string, token uint64) endpointSlice {
	wanted := s.ObjectMeta
	s.ObjectMeta = *stored.DeepCopy()
	s.Name, s.OwnerReferences = wanted.Name, wanted.OwnerReferences

	s.Labels = make(map[string]string)
	maps.Copy(s.Labels, stored.Labels)
	delete(s.Labels, headlessLabel)
	maps.Copy(s.Labels, wanted.Labels)

	meta.SetMetaDataAnnotation(&s.ObjectMeta, holderNote, node)
	meta.SetMetaDataAnnotation(&s.ObjectMeta, tokenNote, strconv.FormatUint(token, 10))
	delete(s.Annotations, challengerNote)
	return s
}
