//go:build unix

package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"highlander/internal/test/suite"
)

func TestNotifyIsCheckedAtTheStart(t *testing.T) {
	for command, want := range map[string]string{
		`echo "$HIGHLANDER_MESSAGE"`:   "",
		`["/bin/sh", "notify.sh"]`:     "",
		`no-such-curl --key secret`:    `--notify: "no-such-curl" is not installed`,
		`["/no/such/curl", "secret"]`:  `"/no/such/curl" is not installed`,
		`echo "$X" | no-such-mail ops`: `"no-such-mail" is not installed`,
		`./no-such-script`:             `"./no-such-script" is not installed`,
		`cd /srv && ./notify`:          "",
		`true || no-such-fallback`:     "",
		`exit 1`:                       "", // is not run
		`["echo", "it's"]`:             "",
		`echo "secret`:                 "syntax error",
		"https://hooks.example/secret": "--notify is a URL",
	} {
		var f alarmFlags
		set := pflag.NewFlagSet("", pflag.ContinueOnError)
		f.add(set, "")
		suite.Must(t, set.Set("notify", command))

		err := f.parse(set)
		if err == nil {
			err = errors.Join(f.checkCommands(t.Context(), false)...)
		}
		if errs := f.checkCommands(t.Context(), true); strings.Contains(want, "not installed") && errs != nil {
			t.Errorf("%s is refused although --only-if may wait for its program: %v", command, errs)
		}
		if got := fmt.Sprint(err); !strings.Contains(got, want) || (err == nil) != (want == "") || strings.Contains(got, "secret") {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
}
