package nats

import (
	"crypto/tls"
	"fmt"

	"github.com/nats-io/nats.go"

	"highlander/internal/smallfile"
)

// useTLSFiles has each connection read the files, so that they can be renewed.
func useTLSFiles(client *nats.Options, files smallfile.TLS) error {
	if files.IsZero() {
		return nil
	}
	client.Secure, client.TLSConfig = true, &tls.Config{MinVersion: tls.VersionTLS12}
	if files.CA != "" {
		client.RootCAsCB = files.Roots
	}
	return files.Apply(client.TLSConfig)
}

// credsFile is the path of a user's credentials, which each connection reads.
type credsFile string

func (f credsFile) jwt() (string, error) {
	o, err := f.read()
	if err != nil {
		return "", err
	}
	return o.UserJWT()
}

func (f credsFile) sign(nonce []byte) ([]byte, error) {
	o, err := f.read()
	if err != nil {
		return nil, err
	}
	return o.SignatureCB(nonce)
}

// read returns options that have the callbacks for the current content of the file.
func (f credsFile) read() (*nats.Options, error) {
	var o nats.Options
	text, err := smallfile.Read(string(f), smallfile.MaxPEM)
	if err == nil {
		err = nats.UserCredentialBytes(text)(&o)
	}
	if err != nil {
		return nil, fmt.Errorf("creds-file: %w", err)
	}
	return &o, nil
}
