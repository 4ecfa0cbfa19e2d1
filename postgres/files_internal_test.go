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
	services := filepath.Join(dir, "services")
	texts := map[string][]byte{
		passfile: []byte("db:*:*:app:secret\n"),
		services: []byte("[jobs]\nhost=db\nuser=app\nsslmode=verify-full\nsslcert=" + cert + "\nsslkey=" + key + "\npassfile=" + passfile + "\n"),
	}
	texts[cert], _ = os.ReadFile(cert)
	texts[key], _ = os.ReadFile(key)
	for path, text := range texts {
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
		"service=jobs servicefile='DIR/services'",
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

func TestDamagedFileIsAnErrorOnlyIfItIsUsed(t *testing.T) {
	dir := t.TempDir()
	cert, key, err := servers.WriteSelfSigned(dir, "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	certText, _ := os.ReadFile(cert)
	keyText, _ := os.ReadFile(key)
	indent := func(text []byte) string { return " " + strings.ReplaceAll(string(text), "\n", "\n ") }
	withoutMark := func(text string) string { return strings.Join(strings.Split(text, ""), "\x00") + "\x00" }
	bad := filepath.Join(dir, "bad")
	t.Setenv("PGPASSWORD", "")
	t.Setenv("PGSERVICE", "")

	for _, test := range []struct{ param, text, used, unused, want string }{
		{"sslrootcert", indent(certText), "sslmode=require", "sslmode=disable", "a PEM block is damaged"},
		{"sslrootcert", string(certText) + indent(certText), "sslmode=verify-full", "sslmode=disable", "a PEM block is damaged"},
		{"sslrootcert", withoutMark(string(certText)), "sslmode=verify-ca", "sslmode=disable", "it has a NUL byte"},
		{"sslcert", indent(certText), "sslmode=require", "sslcertmode=disable", "a PEM block is damaged"},
		{"sslkey", indent(keyText), "sslmode=require", "sslmode=disable", "a PEM block is damaged"},
		{"passfile", withoutMark("*:*:*:*:s3cret\n"), "", "password=other", "it has a NUL byte"},
		{"servicefile", withoutMark("[jobs]\npassword=s3cret\n"), "service=jobs", "", "it has a NUL byte"},
	} {
		if err := os.WriteFile(bad, []byte(test.text), 0o600); err != nil {
			t.Fatal(err)
		}
		configure := func(settings string) error {
			text := withSetting(withSetting("host=db user=app "+settings, "sslcert", cert), "sslkey", key)
			d, err := parseDSN(withSetting(text, test.param, bad))
			if err == nil {
				_, err = d.hostConfigs()
			}
			return err
		}
		err := configure(test.used)
		if !smallfile.IsCause(err) || !strings.Contains(err.Error(), bad+": "+test.want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s with %q: %v, want %s", test.param, test.used, err, test.want)
		}
		if err := configure(test.unused); err != nil {
			t.Errorf("%s with %q: %v", test.param, test.unused, err)
		}
	}
}
