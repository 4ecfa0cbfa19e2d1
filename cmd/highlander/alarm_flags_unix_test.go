//go:build unix

package main

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"highlander/internal/test/suite"
)

func TestNotifyIsCheckedAtTheStart(t *testing.T) {
	for command, want := range map[string]string{
		`echo "$HIGHLANDER_MESSAGE"`:   "",
		`["/bin/sh", "notify.sh"]`:     "",
		`no-such-curl --key secret`:    "flag=--notify program=no-such-curl",
		`["/no/such/curl", "secret"]`:  "program=/no/such/curl",
		`exit 1`:                       "", // is not run
		`["echo", "it's"]`:             "",
		`echo "secret`:                 "syntax error",
		"https://hooks.example/secret": "--notify is a URL",
	} {
		var f alarmFlags
		set := pflag.NewFlagSet("", pflag.ContinueOnError)
		f.add(set, "")
		suite.Must(t, set.Set("notify", command))

		var output strings.Builder
		if err := f.parse(set); err != nil {
			output.WriteString(err.Error())
		}
		f.warnOfBrokenCommands(t.Context(), slog.New(slog.NewTextHandler(&output, nil)))
		if got := output.String(); !strings.Contains(got, want) || (got == "") != (want == "") || strings.Contains(got, "secret") {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
}
