package smallfile_test

import (
	"crypto/tls"
	"os"
	"strings"
	"testing"

	"highlander/internal/connect/smallfile"
)

func TestAuthoritiesAreReadForEachConnection(t *testing.T) {
	first, _ := newPair(t)
	second, _ := newPair(t)
	files := smallfile.TLS{CA: write(t, first)}
	source, err := files.Source(&tls.Config{ServerName: "db"})
	must(t, err)

	must(t, os.WriteFile(files.CA, []byte(second), 0o600))
	want, err := files.Roots()
	must(t, err)
	check := func(when string) {
		t.Helper()
		config, err := source.Config()
		must(t, err)
		if !config.RootCAs.Equal(want) || config.ServerName != "db" || config.InsecureSkipVerify {
			t.Errorf("%s: the server is not verified by its name and the last authority", when)
		}
	}
	check("after the file was replaced")

	must(t, os.WriteFile(files.CA, nil, 0o600))
	if _, err := source.Config(); err == nil || !strings.Contains(err.Error(), "no certificate") {
		t.Errorf("with an empty file: %v", err)
	}

	must(t, os.Remove(files.CA))
	check("after the file was removed")
}
