package main

import (
	"strings"
	"testing"

	"highlander/cmd/highlander/internal/cli"
)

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
