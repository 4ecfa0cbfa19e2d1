package smallfile

import (
	"bytes"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"io/fs"
	"regexp"
)

var (
	errNotPEM     = errors.New("it has a NUL byte; want PEM text in UTF-8, or in UTF-16 with a byte order mark")
	errDamagedPEM = errors.New("a PEM block is damaged; want complete blocks with their original line breaks, each BEGIN and END on a line of its own, and no indentation")

	commentedBlock = regexp.MustCompile(`(?m)^[ \t]*#.*-----BEGIN `)
)

// ReadPEM is [Read] for certificates and private keys. It refuses a file with a damaged block,
// because the packages pem and x509 would silently skip that block.
func ReadPEM(path string) ([]byte, error) {
	text, err := Read(path, MaxPEM)
	switch {
	case errors.Is(err, ErrNotText):
		return nil, &fs.PathError{Op: "read", Path: path, Err: errNotPEM}
	case err == nil && hasDamagedBlock(text):
		return nil, &fs.PathError{Op: "read", Path: path, Err: errDamagedPEM}
	}
	return text, err
}

// hasDamagedBlock reports whether a block is neither readable nor commented out.
func hasDamagedBlock(text []byte) bool {
	intact := len(commentedBlock.FindAll(text, -1))
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		// A certificate that has lost a line is still valid base64. x509.ParseCertificate would be
		// too strict a check: it refuses some authorities in common bundles.
		if _, err := asn1.Unmarshal(block.Bytes, new(asn1.RawValue)); err == nil || block.Type != "CERTIFICATE" {
			intact++
		}
	}
	return intact < max(bytes.Count(text, []byte("-----BEGIN ")), bytes.Count(text, []byte("-----END ")))
}
