package main

import (
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"highlander/internal/test/suite"
)

func TestRepeatedFlagWarnsOfTheValueThatItDrops(t *testing.T) {
	file := filepath.Join(t.TempDir(), "crontab")
	suite.Must(t, os.WriteFile(file, []byte("@daily true\n"), 0o600))
	for first, want := range map[string]string{"other": `flag=--file hint="start one process for each file"`, file: ""} {
		var said strings.Builder
		code := execute([]string{"cron", "next", "--file", first, "--file", file}, io.Discard, &said)
		if code != 0 || !strings.Contains(said.String(), want) || want == "" && strings.Contains(said.String(), "more than once") {
			t.Errorf("with --file %s first, the exit code is %d and the log %q, want %q", first, code, said.String(), want)
		}
	}
}

func TestWarningOfARepeatedFlagHasTheFormatOfTheLog(t *testing.T) {
	for _, flag := range []string{"--only-if", "--notify"} {
		// The bad URL ends the command before it starts a node.
		var said strings.Builder
		execute([]string{"elect", "--id", "a", "--http", "0", "--cluster", "none://", flag, "false", flag, "true", "--log-format", "json"}, io.Discard, &said)

		var first struct{ Level, Flag string }
		if err := json.NewDecoder(strings.NewReader(said.String())).Decode(&first); err != nil || first.Level != "WARN" || first.Flag != flag {
			t.Errorf("the log begins with %+v (%v):\n%s", first, err, said.String())
		}
	}
}
