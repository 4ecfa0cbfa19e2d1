package redial

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"sync"
)

// CertNames remembers under which name the certificate at each announced address has been verified. The zero
// value is ready for use, also by several goroutines.
type CertNames struct{ byAddr sync.Map }

// ConnectAnnounced connects to an address that a server has announced. Its certificate must name that address,
// or the host of one of the configured addresses.
//
// Package tls verifies only one name, and cannot skip the name without skipping the whole verification. So if
// the certificate has another allowed name, ConnectAnnounced calls connect again, with that name. An empty name
// leaves the choice to connect.
func ConnectAnnounced[C any](names *CertNames, addr string, configured []string, connect func(serverName string) (C, error)) (C, error) {
	last, _ := names.byAddr.Load(addr)
	name, _ := last.(string)
	conn, err := connect(name)
	mismatch, ok := errors.AsType[x509.HostnameError](err)
	if !ok {
		return conn, err
	}

	for _, allowed := range append([]string{addr}, configured...) {
		if host := (&url.URL{Host: allowed}).Hostname(); mismatch.Certificate.VerifyHostname(host) == nil {
			names.byAddr.Store(addr, host)
			return connect(host)
		}
	}
	return conn, fmt.Errorf("%w (it must name the host of %s, or a host of the URL)", err, addr)
}
