//go:build unix

package main

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"highlander/internal/test/suite"
)

func TestNotifyIsCheckedAtTheStart(t *testing.T) {
	for command, want := range map[string]string{
		`echo "$HIGHLANDER_MESSAGE"`:           "",
		`["/bin/sh", "notify.sh"]`:             "",
		`no-such-curl --key secret`:            `--notify: "no-such-curl" is not installed`,
		`["/no/such/curl", "secret"]`:          `"/no/such/curl" is not installed`,
		`echo "$X" | no-such-mail ops`:         `"no-such-mail" is not installed`,
		`./no-such-script`:                     `"./no-such-script" is not installed`,
		`cd /srv && ./notify`:                  "",
		`no-such-curl || logger x`:             "",
		`[ "$S" = a ] && exit 0; no-such-mail`: `"no-such-mail" is not installed`,
		`true || no-such-fallback`:             "",
		`exit 1`:                               "", // is not run
		`["echo", "it's"]`:                     "",
		`echo "secret`:                         "syntax error",
		"https://hooks.example/secret":         "--notify is a URL",
	} {
		var f alarmFlags
		set := pflag.NewFlagSet("", pflag.ContinueOnError)
		f.add(set, "")
		suite.Must(t, set.Set("notify", command))

		err := f.parse(set)
		if err == nil {
			err = errors.Join(f.checkCommands(t.Context(), suite.Logger(), false)...)
		}
		var log strings.Builder
		errs := f.checkCommands(t.Context(), slog.New(slog.NewTextHandler(&log, nil)), true)
		if strings.Contains(want, "not installed") && (errs != nil || !strings.Contains(log.String(), "not installed")) {
			t.Errorf("%s with --only-if, which may wait for its program, has the errors %v and the log %q", command, errs, log.String())
		}
		if got := fmt.Sprint(err); !strings.Contains(got, want) || (err == nil) != (want == "") || strings.Contains(got, "secret") {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
}
