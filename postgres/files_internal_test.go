package postgres

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"highlander/internal/connect/smallfile"
	"highlander/internal/test/servers"
)

func TestPgxReadsAFileWhereItIsLocated(t *testing.T) {
	cert, _, err := servers.WriteSelfSigned(t.TempDir(), "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	original := smallfile.Locate
	t.Cleanup(func() { smallfile.Locate = original })
	smallfile.Locate = strings.NewReplacer("former.pem", cert).Replace

	d, err := parseDSN("postgres://app@db/app?sslmode=verify-full&sslrootcert=former.pem")
	if err == nil {
		_, err = d.connConfig()
	}
	if err != nil {
		t.Error(err)
	}
}

func TestFilesSavedOnWindowsAreRead(t *testing.T) {
	dir := t.TempDir()
	cert, key, err := servers.WriteSelfSigned(dir, "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	passfile := filepath.Join(dir, "pass word")
	for _, path := range []string{cert, key, passfile} {
		text := []byte("db:*:*:app:secret\n")
		if path != passfile {
			text, _ = os.ReadFile(path)
		}
		inUTF16 := "\xff\xfe" + strings.Join(strings.Split(strings.ReplaceAll(string(text), "\n", "\r\n"), ""), "\x00") + "\x00"
		if err := os.WriteFile(path, []byte(inUTF16), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	t.Setenv("PGPASSWORD", "")
	t.Setenv("PGSSLROOTCERT", cert)

	for _, text := range []string{
		"postgres://app@db, other/app?sslmode=verify-full&sslcert=CERT&sslkey=KEY&passfile=DIR/pass%20word",
		"host=db user=app sslmode=verify-full sslcert = CERT sslkey='KEY' passfile='DIR/pass word'",
	} {
		d, err := parseDSN(strings.NewReplacer("CERT", filepath.ToSlash(cert), "KEY", filepath.ToSlash(key), "DIR", filepath.ToSlash(dir)).Replace(text))
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		c, err := d.connConfig()
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if c.Password != "secret" || c.TLSConfig.RootCAs == nil || len(c.TLSConfig.Certificates) != 1 {
			t.Errorf("%s: the password is %q, and TLS %+v", text, c.Password, c.TLSConfig)
		}
	}
	if left, _ := os.ReadDir(temporary); len(left) > 0 {
		t.Errorf("copies are left: %v", left)
	}
}
