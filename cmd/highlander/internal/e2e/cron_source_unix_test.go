//go:build unix

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"highlander"
)

func TestMessageAndStatusNameTheLineThatFails(t *testing.T) {
	t.Parallel()
	d, messages := deployEmbedded(t), filepath.Join(t.TempDir(), "messages")
	const line = "@every 1s PGPASSWORD=hunter /usr/bin/false tenant -c hunter\n"
	crontab := writeFile(t, "crontab", line, 0o600)
	d.startCron("a", "--id", "shop", "--file", crontab, "--on-failure", `echo "$HIGHLANDER_MESSAGE" >>`+messages)
	expect := func(source string) {
		t.Helper()
		pollUntil(t, "a message with "+source, func() bool {
			text, _ := os.ReadFile(messages) // it may not exist yet
			return strings.Contains(string(text), "exited with code 1\n"+source+"\n")
		})
		d.awaitStatus("a", 1, "exited with code 1\n  "+source+"\n")
	}
	expect("line 1: … false tenant …")

	must(t, os.WriteFile(crontab, []byte("# highlander: --private-output\n"+line), 0o600))
	d.await("a", "a job without its command", func(ids []highlander.IDStatus) bool {
		return len(ids) == 2 && !strings.Contains(string(ids[1].Checkpoint), "tenant")
	})
	expect("line 2")
}
