package smallfile

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io/fs"
	"sync/atomic"
)

// TLSSource provides the TLS configuration for each new connection, so that certificates and
// authorities can be replaced without a restart. Package tls verifies the server as usual.
type TLSSource struct {
	files TLS
	base  *tls.Config
	roots atomic.Pointer[x509.CertPool] // the last content of the ca-file
}

// Source checks the files, and returns a source of copies of base that use them.
func (f TLS) Source(base *tls.Config) (*TLSSource, error) {
	s := &TLSSource{files: f, base: base.Clone()}
	if err := f.Apply(s.base); err != nil {
		return nil, err
	}
	s.roots.Store(s.base.RootCAs)
	return s, nil
}

// Config reads the files, and returns a configuration for one connection. The caller may change it.
//
// A ca-file that can no longer be opened keeps its last content: a program may remove the file, or
// drop its privileges, once it has opened the cluster.
func (s *TLSSource) Config() (*tls.Config, error) {
	if s.files.CA != "" {
		switch roots, err := s.files.Roots(); {
		case err == nil:
			s.roots.Store(roots)
		case !IsGone(err):
			return nil, err
		}
	}
	config := s.base.Clone()
	config.RootCAs = s.roots.Load()
	return config, nil
}

// IsGone reports whether err says that a file is missing or may not be read.
func IsGone(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission)
}
