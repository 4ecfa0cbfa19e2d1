package postgres

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strconv"

	"github.com/jackc/pgpassfile"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"highlander/internal/connect/smallfile"
)

// secrets are the files that must not be copied to the disk. One that had to be converted is hidden
// from pgx, and applied to its configuration afterwards.
type secrets struct {
	passfile []byte // nil if there is none

	key         []byte // nil if pgx reads the key and the certificate
	keyPassword string
	certPath    string
}

// apply does what pgx would have done with the files.
func (s *secrets) apply(c *pgx.ConnConfig) error {
	if s.passfile != nil && c.Password == "" {
		c.Password = s.findPassword(c)
	}
	if s.key == nil || c.SSLCertMode == "disable" {
		return nil
	}

	for _, host := range hostsOf(c) {
		if host.TLSConfig == nil {
			continue
		}
		cert, err := s.certificate()
		if err != nil {
			return fmt.Errorf("sslcert and sslkey: %w", err)
		}
		host.TLSConfig.Certificates = []tls.Certificate{cert}
	}
	return nil
}

func (s *secrets) findPassword(c *pgx.ConnConfig) string {
	passfile, err := pgpassfile.ParsePassfile(bytes.NewReader(s.passfile))
	if err != nil {
		return ""
	}
	host := c.Host
	if network, _ := pgconn.NetworkAddress(c.Host, c.Port); network == "unix" {
		host = "localhost"
	}
	return passfile.FindPassword(host, strconv.Itoa(int(c.Port)), c.Database, c.User)
}

func (s *secrets) certificate() (tls.Certificate, error) {
	cert, err := smallfile.ReadRaw(s.certPath, smallfile.MaxPEM)
	if err != nil {
		return tls.Certificate{}, err
	}
	if repaired := repairFile(s.certPath, true); repaired != nil {
		cert = repaired
	}
	key, err := s.decryptedKey()
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

//nolint:staticcheck // this deprecated encryption is the one that pgx supports
func (s *secrets) decryptedKey() ([]byte, error) {
	block, _ := pem.Decode(s.key)
	if block == nil || !x509.IsEncryptedPEMBlock(block) {
		return s.key, nil
	}
	der, err := x509.DecryptPEMBlock(block, []byte(s.keyPassword))
	if err != nil {
		return nil, errors.New("the key is encrypted, and sslpassword is missing or wrong")
	}
	return pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: der}), nil
}
