//go:build unix

package main

import (
	"strings"
	"testing"

	"highlander/cmd/highlander/internal/cli"
)

func TestMisplacedURLShowsNoPassword(t *testing.T) {
	for _, url := range []string{
		"redis://:s3cret@db.invalid",
		"postgres://jobs:a@b/\"s3cret@db.invalid/jobs",
		"redis://db.invalid?password=s3cret&prefix=jobs",
		"host=db.invalid password=s3cret",
		"host=db.invalid password = 'two s3cret'",
		"app:two s3cret@tcp(db.invalid)/jobs",
		"nats://s3cret@db.invalid",
	} {
		for _, args := range [][]string{
			{url},
			{"status", url},
			{"run", "--id", "a", url, "--", "true"},
			{"run", "--id", "a", "-cluster=" + url, "--", "true"},
			{"run", "--id", "a", "--shutdown", "--cluster=" + url, "--", "true"},
		} {
			var stdout, stderr strings.Builder
			code := execute(args, &stdout, &stderr)
			if line := stderr.String(); code != cli.ExitUsage || strings.Contains(line, "s3cret") || !strings.Contains(line, "db.invalid") {
				t.Errorf("%q: exit code %d and %q; want code 2 and the host, without the password", args, code, line)
			}
		}
	}
}
