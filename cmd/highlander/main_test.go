package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"highlander/cmd/highlander/internal/cli"
	"highlander/internal/test/suite"
)

func TestMain(m *testing.M) {
	_ = os.Unsetenv(clusterEnv) // no test may reach the user's cluster; the name is valid
	_ = os.Setenv("TZ", "UTC")  // or a schedule such as @daily would need --zone
	m.Run()
}

var must = suite.Must

// alone is the URL of a cluster of one.
const alone = "gossip://127.0.0.1:0"

// command runs a command line in this process.
func command(t *testing.T, args ...string) (stdout string) {
	t.Helper()
	var out, log bytes.Buffer
	if code := execute(args, &out, &log); code != 0 || log.Len() > 0 {
		t.Errorf("%q exits with %d and says %q", args, code, log.String())
	}
	return out.String()
}

// writeFile makes a file in a directory of the test's own.
func writeFile(t *testing.T, name, text string, mode os.FileMode) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), name)
	must(t, os.WriteFile(path, []byte(text), mode))
	must(t, os.Chmod(path, mode))
	return path
}

func TestBadHTTPAddressIsAUsageError(t *testing.T) {
	for form, cause := range map[string]string{
		"":                            "empty",
		"79800":                       "0 to 65535",
		"-1":                          "0 to 65535",
		"localhost:79 80":             "0 to 65535",
		"::1:7980":                    "brackets",
		"https://localhost:7980":      "plain HTTP",
		"http://localhost":            "no port",
		"localhost:7980/metrics":      "path",
		"http://me:s3cret@localhost/": "user name",
	} {
		var stdout, stderr strings.Builder
		code := execute([]string{"demo", "--http=" + form}, &stdout, &stderr)
		if line := stderr.String(); code != cli.ExitUsage || !strings.Contains(line, cause) || strings.Contains(line, "s3cret") {
			t.Errorf("%q: exit code %d, %q", form, code, line)
		}
	}
}
