package nats

import (
	"crypto/tls"
	"fmt"
	"net/url"

	"github.com/nats-io/nats.go"

	"highlander/internal/connect/smallfile"
)

// credentialFiles are the files that each connection reads, so that they can be renewed.
type credentialFiles struct {
	tls      *smallfile.TLSSource // nil without such files
	user     string               // whose password is in the file; "" if the file has a token
	password string               // the path of password-file, or ""
}

func (f *credentialFiles) useTLS(files smallfile.TLS) (err error) {
	if !files.IsZero() {
		f.tls, err = files.Source(&tls.Config{MinVersion: tls.VersionTLS12})
	}
	return err
}

// takeUser moves the user from a URL to f, if there is a password-file. Package nats would take a
// user without a password for a token.
func (f *credentialFiles) takeUser(u *url.URL) error {
	if f.password == "" {
		return nil
	}
	if password, _ := u.User.Password(); password != "" {
		return smallfile.ErrTwoPasswords
	}
	f.user, u.User = u.User.Username(), nil
	return nil
}

// apply reads the files into the options of one connection.
func (f *credentialFiles) apply(o *nats.Options) (err error) {
	if f.tls != nil {
		o.Secure = true
		if o.TLSConfig, err = f.tls.Config(); err != nil {
			return err
		}
	}
	switch {
	case f.password == "":
	case f.user == "":
		o.Token, err = smallfile.Password(f.password)
	default:
		o.User = f.user
		o.Password, err = smallfile.Password(f.password)
	}
	return err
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
