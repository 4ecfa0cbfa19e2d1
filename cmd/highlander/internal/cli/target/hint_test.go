package target

import (
	"context"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"highlander/internal/connect/servererr"
	"highlander/internal/test/suite"
)

func TestHintNamesTheSettingsOfAUnit(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"example.env", "example-cron.env", "a b.env", "a.env.bak", "a.crontab"} {
		suite.Must(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	if hint := namingHint(dir); strings.Contains(hint, "systemd") {
		t.Errorf("without a unit, the hint is %q", hint)
	}

	settings := filepath.Join(dir, "mailer.env")
	suite.Must(t, os.WriteFile(settings, nil, 0o600))
	if hint := namingHint(dir); !strings.HasSuffix(hint, "EnvironmentFile="+settings+" highlander status") {
		t.Errorf("with a unit, the hint is %q", hint)
	}
}

func TestOnlyAUserWhoNamedNoClusterGetsTheHint(t *testing.T) {
	refuse := func(context.Context) (string, error) { return "", errors.New("connection refused") }
	for url, want := range map[string]bool{"": true, "gossip://127.0.0.1:0": false} {
		if _, err := query(t.Context(), &Cluster{url: url}, queryTimeout, refuse); strings.Contains(err.Error(), "--cluster") != want {
			t.Errorf("%q: the error is %v", url, err)
		}
	}
}

func TestErrorMentionsASpaceInThePasswordFile(t *testing.T) {
	refused := errors.New("WRONGPASS")
	for _, c := range []struct {
		password string
		err      error
		want     bool
	}{
		{"s3cret \n", refused, true},
		{"s3 cret\n", refused, false},
		{"s3cret \n", servererr.Mark(refused, servererr.Full), false},
	} {
		file := filepath.Join(t.TempDir(), "password")
		suite.Must(t, os.WriteFile(file, []byte(c.password), 0o600))
		hint := passwordHint("redis://db?password-file="+url.QueryEscape(file), c.err)
		if strings.Contains(hint, "space") != c.want || strings.Contains(hint, "cret") {
			t.Errorf("for %q and %v, the hint is %q", c.password, c.err, hint)
		}
	}
}
