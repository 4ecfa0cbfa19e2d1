//go:build unix

package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"highlander/cmd/highlander/internal/cli"
)

// A unit gives up at the first code, and tries again at the second.
func TestBadSettingsHaveTheirOwnExitCodeButMissingFilesDoNot(t *testing.T) {
	missing, addr := filepath.Join(t.TempDir(), "missing"), busyAddr(t)
	serveOn := func(url string) string { return "serve --id a --cluster=" + url + " true" }
	cronOf := func(file string) string { return "cron --id a --cluster " + alone + " --file " + file }
	for code, lines := range map[int][]string{
		78: {
			serveOn(""),
			serveOn("reddis://" + addr),
			serveOn("redis://" + addr + "?ttl=soon"),
			serveOn(alone + " --no-such-flag"),
			"serve --id a --cluster " + alone,
			"cron --id a --cluster= --schedule @daily true",
			"serve --id a true",
			"cron --id a --cluster gossip://:7946?insecure=true --schedule @daily true",
			"cron --id a --file " + writeFile(t, "crontab", "61 * * * * true\n", 0o600), // a good file would not help
		},
		cli.ExitUsage: {
			"serve --id a --cluster " + alone + " " + missing,
			cronOf(missing),
			cronOf(writeFile(t, "crontab", "61 * * * * true\n", 0o600)),
			serveOn(alone + "?key-file=" + missing),
			serveOn("postgres://me@" + addr + "/db?password-file=" + missing),
			serveOn("postgres://me@" + addr + "/db?sslmode=verify-full&sslrootcert=" + missing),
			serveOn("mysql://me@" + addr + "/db?password-file=" + missing),
			serveOn("mysql://me@" + addr + "/db?ca-file=" + missing),
			serveOn("etcd://" + addr + "?user=me&password-file=" + missing),
			serveOn("etcd://" + addr + "?cert-file=" + missing + "&key-file=" + missing),
			serveOn("nats://" + addr + "?creds-file=" + missing),
			serveOn("redis://" + addr + "?password-file=" + missing),
			serveOn("kubernetes://ns?kubeconfig=" + missing),
		},
	} {
		for _, line := range lines {
			t.Setenv(cli.ConfigExitCodeEnv, "78")
			var log strings.Builder
			if got := execute(strings.Fields(line), io.Discard, &log); got != code {
				t.Errorf("%s: exit code %d, not %d: %s", line, got, code, &log)
			}
			if os.Getenv(cli.ConfigExitCodeEnv) != "" {
				t.Fatal("a command would inherit the variable")
			}
		}
	}
}

func TestExitCodeOfACommandIsNoBadSetting(t *testing.T) {
	if (&cli.ExitError{Code: cli.ExitUsage}).IsBadSetting() {
		t.Error("a unit would give up on a command that exits with 2")
	}
}
