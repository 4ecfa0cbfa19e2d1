package cron

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"highlander"
)

const sampleCrontab = `# m h dom mon dow command
SHELL=/bin/sh
MAILTO = ops@example.com
GREETING = " hello world "

# id: report
30 2 * * * /srv/app/report --all # nightly
CRON_TZ='Europe/Berlin'
MAILTO=""
@every 90s cd /srv/app && ./poll > /tmp/$(date +\%F).log
@daily cat%one%two\%
`

func describe(e Entry) string {
	return fmt.Sprintf("%s|%d|%s|%s|%s|%q|%q", e.ID, e.Line, e.Schedule, e.Zone, e.Command, e.Input, e.Getenv("GREETING"))
}

// The derived ids are part of the stored data: a release must not change them.
func TestCrontabAsEditorsSaveIt(t *testing.T) {
	want := []string{
		`report|7|30 2 * * *|UTC|/srv/app/report --all # nightly|""|" hello world "`,
		`poll-1434a07a|10|@every 90s|Europe/Berlin|cd /srv/app && ./poll > /tmp/$(date +%F).log|""|" hello world "`,
		`cat-cb42b3d9|11|@daily|Europe/Berlin|cat|"one\ntwo%\n"|" hello world "`,
	}
	wide, err := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+sampleCrontab)))
	must(t, err)
	for name, text := range map[string]string{
		"plain":            sampleCrontab,
		"CRLF":             strings.ReplaceAll(sampleCrontab, "\n", "\r\n"),
		"CR":               strings.ReplaceAll(sampleCrontab, "\n", "\r"),
		"byte order mark":  "\ufeff" + sampleCrontab,
		"UTF-16":           string(wide),
		"no final newline": strings.TrimSpace(sampleCrontab),
		"tabs":             strings.ReplaceAll(sampleCrontab, "30 2 * * * ", "\t30\t2  *\u00a0*\t*\t"),
		"trailing spaces":  strings.ReplaceAll(sampleCrontab, "\n", " \n"),
	} {
		tab, err := ParseCrontab([]byte(text), nil)
		must(t, err)
		var got []string
		for _, e := range tab.Entries {
			got = append(got, describe(e))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s:\n%s", name, strings.Join(got, "\n"))
		}
		if w := tab.Warnings; len(w) != 2 || !strings.HasPrefix(w[0], "line 3: MAILTO") || !strings.HasPrefix(w[1], "line 11: as in cron, the command ends at the first %") {
			t.Errorf("%s: warnings %q", name, w)
		}
	}
}

func TestBadCrontabsNameLineFieldAndCause(t *testing.T) {
	for text, want := range map[string]string{
		"\n\n0 25 * * * true":                        `line 3: hour "25": 0 to 23`,
		"* * * * /bin/true":                          `line 1: day of week "/bin/true"`,
		"* * * * *":                                  "line 1: command: it is missing",
		"@daily # later":                             "line 1: command: it is missing",
		"@reboot true":                               "line 1: @reboot",
		"*/5 * * * * * true":                         "sixth field",
		"0 0 9 * * Mon-Fri true":                     "sixth field",
		"17 * * * * root cd / && run-parts /etc/x":   `line 1: command: "root" is no program here, and looks like the user column`,
		"@daily www-data php-9 artisan":              "user column",
		"0 0 * * * deploy-7 cd /srv/app && ./report": "user column",
		"@daily bundle-9 exec rake":                  "otherwise install it, or set PATH",
		"CRON_TZ=Berlin":                             `line 1: CRON_TZ: unknown time zone "Berlin"`,
		"KEY=\"s3cret":                               `line 1: variable KEY: the value begins with "`,
		"export KEY=s3cret":                          "write KEY=value",
		"# id:\n@daily true":                         "line 1: id comment",
		"#id: a\n@daily true\n#id: a\n@daily false":  `line 4: id "a": the job in line 2 has it, too`,
		"@daily tr\x00ue":                            "NUL",
	} {
		tab, err := ParseCrontab([]byte(text), nil)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") || tab.Entries != nil {
			t.Errorf("%q: error %v, want %q in it", text, err, want)
		}
	}
}

func idsOf(t *testing.T, lines ...string) (ids []string) {
	t.Helper()
	tab, err := ParseCrontab([]byte(strings.Join(lines, "\n")), nil)
	must(t, err)
	for _, e := range tab.Entries {
		ids = append(ids, e.ID)
	}
	return ids
}

func TestDerivedIDsDoNotDependOnTheLine(t *testing.T) {
	alone := idsOf(t, "@daily ./a")[0]
	if got := idsOf(t, "X=1", "@hourly ./b", "", "5 4 * * * ./a")[1]; got != alone {
		t.Errorf("with another place and schedule, the id is %s, not %s", got, alone)
	}
	if got := idsOf(t, "# id: old", "# @daily ./old", "@daily ./a")[0]; got != alone {
		t.Errorf("below a job that is commented out, the id is %s, not %s", got, alone)
	}

	for _, pair := range [][2]string{
		{"@daily ./a", "@hourly ./a"},
		{"CRON_TZ=UTC\n@daily ./a", "CRON_TZ=Asia/Tokyo\n@daily ./a"},
		{"DB=x\n@daily ./a", "DB=y\n@daily ./a"},
	} {
		ids, swapped := idsOf(t, pair[0], pair[1]), idsOf(t, pair[1], pair[0])
		if ids[0] == ids[1] || ids[0] != swapped[1] || ids[1] != swapped[0] {
			t.Errorf("%q have the ids %q, and %q in the other order", pair, ids, swapped)
		}
	}
	if ids := idsOf(t, "@daily ./a", "@daily ./a"); ids[0] == ids[1] {
		t.Errorf("identical lines share the id %s", ids[0])
	}
}

func TestCommandsThatOnlyResembleAMistakeAreAccepted(t *testing.T) {
	for _, command := range []string{"7z a /tmp/x", "cd /srv && ./a", "A=1 ./a", "time echo x", "php-9 /srv/artisan run", "monitor"} {
		if _, err := ParseCrontab([]byte("* * * * * "+command), nil); err != nil {
			t.Error(err)
		}
	}
}

// What a command leaves behind is killed, so with a final & it would succeed and do nothing.
func TestBackgroundCommands(t *testing.T) {
	for _, c := range []struct{ line, command, warning string }{
		{"nohup ./a >/dev/null 2>&1 &", "nohup ./a >/dev/null 2>&1", "final & is ignored"},
		{"(sleep 30; ./a)&", "(sleep 30; ./a)", "final & is ignored"},
		{"./a & ./b &", "./a & ./b", "end the line with wait"},
		{line: "./a & ./b", warning: "end the line with wait"},
		{line: "(./a &)", warning: "end the line with wait"},
		{line: "./a & ./b & wait"},
		{line: "./a && ./b &> log |& ./c 2>&1"},
		{line: `./a "x & y" 'x & y' x \& y \&`},
		{line: "./a # this & that"},
	} {
		tab, err := ParseCrontab([]byte("@daily "+c.line), nil)
		must(t, err)
		if got, want := tab.Entries[0].Command, cmp.Or(c.command, c.line); got != want {
			t.Errorf("%s: the command is %q, want %q", c.line, got, want)
		}
		if got := strings.Join(tab.Warnings, "\n"); !strings.Contains(got, c.warning) || c.warning == "" && got != "" {
			t.Errorf("%s: warnings %q, want %q", c.line, got, c.warning)
		}
	}
}

func FuzzParseCrontab(f *testing.F) {
	f.Add([]byte(sampleCrontab))
	f.Add([]byte("\xff\xfe#\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		tab, err := ParseCrontab(data, nil)
		if err != nil && (!strings.HasPrefix(err.Error(), "line ") || strings.ContainsAny(err.Error(), "\r\n")) {
			t.Errorf("error %q", err)
		}
		for _, e := range tab.Entries {
			must(t, highlander.ValidateID(e.ID))
			_, err := Parse(e.Schedule, e.Zone)
			must(t, err)
		}
	})
}
