//go:build !linux

package sockowner

import (
	"errors"
	"net/netip"
)

func lookUp(uint8, netip.AddrPort, netip.AddrPort) (int, error) { return 0, errors.ErrUnsupported }
