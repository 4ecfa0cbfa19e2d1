package postgres_test

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"path/filepath"
	"testing"

	"highlander/internal/test/servers"
	"highlander/store/storetest"
)

// The server asks for both a certificate and a password. There is no temporary directory.
func TestSecretsAreConvertedInMemory(t *testing.T) {
	server := startTLSServer(t, "hostssl all all all scram-sha-256 clientcert=verify-ca")
	host, port, _ := net.SplitHostPort(server.Addr)
	certText, keyText := readFile(t, server.cert), readFile(t, server.key)

	block, _ := pem.Decode([]byte(keyText))
	block, err := x509.EncryptPEMBlock(rand.Reader, block.Type, block.Bytes, []byte("phrase"), x509.PEMCipherAES256) //nolint:staticcheck // as pgx
	must(t, err)
	const mark = "\ufeff"
	cert, key, both := writeFile(t, mark+certText), writeFile(t, mark+keyText), writeFile(t, mark+certText+keyText)
	encrypted, markedEncrypted := writeFile(t, string(pem.EncodeToMemory(block))), writeFile(t, mark+string(pem.EncodeToMemory(block)))
	passfile := writeFile(t, mark+"*:*:*:app:"+servers.PostgresPassword)
	services := writeFile(t, "[jobs]\nsslcert="+server.cert+"\n")
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))

	url := fmt.Sprintf("postgres://app@%s/app?passfile=%s&", server.Addr, passfile)
	keywords := fmt.Sprintf("host=%s port=%s user=app sslmode=require passfile='%s' ", host, port, passfile)
	for _, text := range []string{
		url + fmt.Sprintf("sslcert=%s&sslkey=%s", server.cert, key),
		url + fmt.Sprintf("sslcert=%s&sslkey=%s", cert, server.key),
		url + fmt.Sprintf("sslcert=%s&sslkey=%[1]s", both),
		keywords + fmt.Sprintf("sslcert='%s' sslkey='%s' sslpassword=phrase", server.cert, markedEncrypted),
		keywords + fmt.Sprintf("sslcert='%s' sslkey='%s' sslpassword=phrase", cert, encrypted),
		keywords + fmt.Sprintf("service=jobs servicefile='%s' sslkey='%s'", services, key),
	} {
		storetest.First(t, openStore(t, text))
	}
}
