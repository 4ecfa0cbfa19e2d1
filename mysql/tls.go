package mysql

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/go-sql-driver/mysql"

	"highlander/internal/clusterurl"
)

// tlsParams are the parameters for TLS. The driver has only tls=, and no way to name files.
type tlsParams struct {
	mode                      string // a value of the driver's tls=
	caFile, certFile, keyFile string
}

// sslModes translates ssl-mode of the mysql client, which hosted services put into their URLs.
var sslModes = map[string]string{"DISABLED": "false", "PREFERRED": "preferred", "REQUIRED": "skip-verify", "VERIFY_IDENTITY": "true"}

func (p *tlsParams) params() []clusterurl.Param {
	return []clusterurl.Param{
		clusterurl.String("tls", &p.mode),
		{Name: "ssl-mode", Set: func(value string) error {
			if p.mode != "" {
				return errors.New("both tls and ssl-mode are given; one is allowed")
			}
			if p.mode = sslModes[strings.ToUpper(value)]; p.mode == "" {
				return fmt.Errorf("ssl-mode=%s: DISABLED, PREFERRED, REQUIRED and VERIFY_IDENTITY are allowed", value)
			}
			return nil
		}},
		clusterurl.String("ca-file", &p.caFile),
		clusterurl.String("cert-file", &p.certFile),
		clusterurl.String("key-file", &p.keyFile),
	}
}

// apply configures TLS for the driver, which adds the name of the server.
func (p *tlsParams) apply(c *mysql.Config) error {
	if *p == (tlsParams{}) {
		return nil
	}
	parsed, err := mysql.ParseDSN("unix/?tls=" + cmp.Or(p.mode, "true"))
	if err != nil {
		return fmt.Errorf("tls=%s: true, false, skip-verify and preferred are allowed", p.mode)
	}
	c.TLS = parsed.TLS
	c.AllowFallbackToPlaintext = c.AllowFallbackToPlaintext || parsed.AllowFallbackToPlaintext

	if p.caFile != "" {
		if c.TLS == nil || c.TLS.InsecureSkipVerify {
			return errors.New("ca-file is given, but tls or ssl-mode turns verification off: leave one out")
		}
		if c.TLS.RootCAs, err = loadRoots(p.caFile); err != nil {
			return fmt.Errorf("ca-file: %w", err)
		}
	}
	if p.certFile == "" && p.keyFile == "" {
		return nil
	}

	switch {
	case p.certFile == "" || p.keyFile == "":
		return errors.New("cert-file and key-file are allowed only together")
	case c.TLS == nil:
		return errors.New("cert-file is given, but tls or ssl-mode turns TLS off: leave one out")
	}
	// Each handshake reads the files, as certificates are renewed while the process runs.
	c.TLS.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		certificate, err := tls.LoadX509KeyPair(p.certFile, p.keyFile)
		if err != nil {
			return nil, fmt.Errorf("cert-file, key-file: %w", err)
		}
		return &certificate, nil
	}
	_, err = c.TLS.GetClientCertificate(nil)
	return err
}

func loadRoots(file string) (*x509.CertPool, error) {
	pem, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("%s has no certificate in PEM format", file)
	}
	return roots, nil
}
