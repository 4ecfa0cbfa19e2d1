package endpoint

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

// The variables that the pod sets through the downward API.
const (
	ipEnv   = "POD_IP"
	nameEnv = "POD_NAME"
)

// self is the pod that this process runs in.
type self struct {
	addresses map[family]string
	name      string // empty unless the pod has set it
}

func selfFromEnv() (self, error) {
	const remedy = "in a pod, set it with valueFrom: {fieldRef: {fieldPath: status.podIPs}}"
	s := self{addresses: make(map[family]string), name: os.Getenv(nameEnv)}
	if s.name != "" && len(validation.IsDNS1123Subdomain(s.name)) > 0 {
		return s, fmt.Errorf("%s is %q, which is not the name of a pod; set it from metadata.name", nameEnv, s.name)
	}

	list := os.Getenv(ipEnv)
	if list == "" {
		return s, fmt.Errorf("%s is not set; %s", ipEnv, remedy)
	}
	for text := range strings.SplitSeq(list, ",") {
		address, err := netip.ParseAddr(strings.TrimSpace(text))
		if err != nil || !address.IsGlobalUnicast() || address.Zone() != "" {
			return s, fmt.Errorf("%s has %q, which is not the address of a pod; %s", ipEnv, text, remedy)
		}

		family := ipv6
		if address = address.Unmap(); address.Is4() {
			family = ipv4
		}
		s.addresses[family] = cmp.Or(s.addresses[family], address.String())
	}
	return s, nil
}

// nameOrHost returns the name of the pod. That is its host name, unless its spec says otherwise.
func (s self) nameOrHost() string {
	host, _ := os.Hostname() // the API server refuses an empty name
	return cmp.Or(s.name, host)
}
