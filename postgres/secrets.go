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

// secrets are the files of which pgx cannot be given a temporary copy. A password or a key must not
// be copied to the disk, and pgx reads the certificate again for each handshake. Such a file is
// hidden from pgx if it has to be converted, and applied to the parsed configuration.
type secrets struct {
	passfile []byte             // nil if there is none
	client   *clientCertificate // nil if pgx reads the certificate and its key

	// Why the passfile or sslrootcert is unusable. The connection may not need the file.
	passfileErr, rootsErr error
}

// apply does what pgx would have done with the files.
func (s *secrets) apply(c *pgx.ConnConfig) error {
	if s.passfile != nil && c.Password == "" {
		c.Password = s.findPassword(c)
	}
	for _, host := range hostsOf(c) {
		if host.TLSConfig == nil {
			continue
		}
		if s.rootsErr != nil {
			return s.rootsErr
		}
		if s.client == nil || c.SSLCertMode == "disable" {
			return nil
		}
		cert, err := s.client.load()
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

// clientCertificate is the settings sslcert, sslkey and sslpassword.
type clientCertificate struct {
	certPath, keyPath, password string
}

func (c *clientCertificate) load() (tls.Certificate, error) {
	cert, err := smallfile.ReadPEM(c.certPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := smallfile.ReadPEM(c.keyPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	if key, err = decryptKey(key, c.password); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

//nolint:staticcheck // this deprecated encryption is the one that pgx supports
func decryptKey(key []byte, password string) ([]byte, error) {
	block, _ := pem.Decode(key)
	if block == nil || !x509.IsEncryptedPEMBlock(block) {
		return key, nil
	}
	der, err := x509.DecryptPEMBlock(block, []byte(password))
	if err != nil {
		return nil, errors.New("the key is encrypted, and sslpassword is missing or wrong")
	}
	return pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: der}), nil
}
