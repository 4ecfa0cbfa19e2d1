package target

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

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
