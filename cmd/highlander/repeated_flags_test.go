package main

import (
	"io"
	"strings"
	"testing"
)

func TestRepeatedFlagWarnsOfTheValueThatItDrops(t *testing.T) {
	for args, want := range map[string]string{
		"cron --file a --file b":                    "--file is given more than once, and only the last one counts; start one process for each file",
		"cron next --file a --file b":               "--file is given more than once",
		"cron --schedule @daily --schedule @hourly": "--schedule is given more than once",
		"serve --only-if a --only-if b":             "--only-if is given more than once",
		"run --notify a --notify b":                 "--notify is given more than once",
		"cron --file a --file a":                    "",
	} {
		var said strings.Builder
		code := execute(append(strings.Fields(args), "--help"), io.Discard, &said)
		if code != 0 || !strings.Contains(said.String(), want) || want == "" && said.Len() > 0 {
			t.Errorf("%s exits with %d and says %q, want %q", args, code, said.String(), want)
		}
	}
}
