package crontab

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"highlander"
	"highlander/cron"
	"highlander/internal/test/suite"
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
	suite.Must(t, err)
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
		tab, err := parseFile([]byte(text), Options{})
		suite.Must(t, err)
		var got []string
		for _, e := range tab.Entries {
			got = append(got, describe(e))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s:\n%s", name, strings.Join(got, "\n"))
		}
		if w := tab.Warnings; len(w) != 2 || !strings.HasPrefix(w[0].Error(), "line 3: MAILTO") || !strings.HasPrefix(w[1].Error(), "line 11: as in cron, the command ends at the first %") {
			t.Errorf("%s: warnings %q", name, w)
		}
	}
}

func TestBytesOfACommandAreKept(t *testing.T) {
	for command, id := range map[string]string{"echo caf\xe9": "echo-8cb755d5", "echo a\ufeffb": "echo-9232cfd1"} {
		for _, mark := range []string{"", "\ufeff"} {
			tab, err := parseFile([]byte(mark+"@daily "+command), Options{})
			suite.Must(t, err)
			if e := tab.Entries[0]; e.Command != command || e.ID != id {
				t.Errorf("%q: the command is %q, and the id %s", mark+command, e.Command, e.ID)
			}
		}
	}
}

func TestBadCrontabsNameLineFieldAndCause(t *testing.T) {
	for text, want := range map[string]string{
		"\n\n0 25 * * * true":                       `line 3: hour "25": 0 to 23`,
		"* * * * /bin/true":                         `line 1: day of week "/bin/true"`,
		"* * * * *":                                 "line 1: command: it is missing",
		"@daily # later":                            "line 1: command: it is missing",
		"*/5 * * * * * true":                        "6 fields",
		"0 30 2 * * * true":                         "6 fields",
		"0 0 9 * * Mon-Fri true":                    "6 fields",
		"0 0 9 ? * 5L true":                         "6 fields",
		"0 9 * * * 2027 true":                       "6 fields",
		"0 0 25 * * * * true":                       `hour "25"`,
		"* * * * * * *":                             "command: it is missing",
		"* * * * * * * * true":                      "one more field",
		"TZ=Asia/Tokyo 0 5 * * * ./report":          "write CRON_TZ=ZONE on a line of its own",
		`CRON_TZ = "UTC" @daily report`:             "write CRON_TZ=ZONE on a line of its own",
		"KEY=s3cret B='x y' 0 5 * * * report":       "variable KEY: a job follows its value",
		`MAILTO="" @daily /srv/report "x"`:          "variable MAILTO: a job follows its value",
		"CRON_TZ=Berlin":                            `line 1: CRON_TZ: unknown time zone "Berlin"`,
		"KEY=\"s3cret":                              `line 1: variable KEY: the value begins with "`,
		"export KEY=s3cret":                         "write KEY=value",
		"# id:\n@daily true":                        "line 1: id comment",
		"#id: a\n@daily true\n#id: a\n@daily false": `line 4: id "a": the job in line 2 has it, too`,
		"@daily tr\x00ue":                           "NUL",
		"#\x00\n\x00":                               "line 1: it has a NUL byte; want text in UTF-8, or in UTF-16 with a byte order mark",
		"\xff\xfe#\x00\n\x00x":                      "line 2: it ends in the middle of a UTF-16 character",
	} {
		_, err := parseFile([]byte(text), Options{})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%q: error %v, want %q in it", text, err, want)
		}
	}
}

func idsOf(t *testing.T, lines ...string) (ids []string) {
	t.Helper()
	tab, err := parseFile([]byte(strings.Join(lines, "\n")), Options{})
	suite.Must(t, err)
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

func TestAllBadLinesAreReported(t *testing.T) {
	text := "# id: a\n@daily x\n61 * * * * x\n# id: a\n@daily y\nCRON_TZ=Mars\n@daily z\n@daily\n"
	tab, err := parseFile([]byte(text), Options{})
	var lines []string
	for line := range strings.Lines(fmt.Sprint(err)) {
		lines = append(lines, line[:len("line N")])
	}
	if want := []string{"line 3", "line 5", "line 6", "line 8"}; !slices.Equal(lines, want) || len(tab.Entries) != 2 {
		t.Errorf("%d good entries, and the error\n%v", len(tab.Entries), err)
	}
}

func mustParse(t *testing.T, text string) Crontab {
	t.Helper()
	tab, err := parseFile([]byte(text), Options{})
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return tab
}

func TestWhereTheScheduleEnds(t *testing.T) {
	for _, c := range []struct{ schedule, command string }{
		{"* * * * *", "7z a /tmp/x"},
		{"* * * * *", "2to3 * -w"},
		{"* * * * *", "2>/dev/null ./a"},
		{"* * * * *", "*/job.sh 2027 x"},
		{"* * * * *", "monitor * x"},
		{"* * * * *", "sunlight 2027 x"},
		{"* * * * *", "A=1 ./a"},
		{"* * * * *", "nohup ./a >/dev/null 2>&1 &"},
		{"0 2 * * 1#2", "./a # monthly"},
		{"*/10 * * * * * *", "./poll"},
		{"0 30 2 ? * 5L 2027-2030", "7z a x"},
		{"0 0 9 * * Monday *", "./a"},
		{"@reboot", "./warm-cache"},
	} {
		for _, prefix := range []string{"", "-"} {
			tab := mustParse(t, prefix+c.schedule+" "+c.command)
			if e := tab.Entries[0]; e.Schedule != c.schedule || e.Command != c.command || tab.Warnings != nil {
				t.Errorf("%q, %q are read as %q, %q, with the warnings %q", c.schedule, c.command, e.Schedule, e.Command, tab.Warnings)
			}
		}
	}
}

func TestValuesThatResembleAJobAreVariables(t *testing.T) {
	for _, value := range []string{
		"0 5 * * *", "0 0 5 * * *", "*/10 * * * * * *", "0 5 * * * ./report", "1 2 3 4 5 6 seven",
		"runs @daily at noon", `"x 0 5 * * * ./report"`, "-Xmx1g -Dx=y",
	} {
		if got := mustParse(t, "X="+value+"\n@daily ./a").Entries[0].Getenv("X"); got != strings.Trim(value, `"`) {
			t.Errorf("X=%s is read as %q", value, got)
		}
	}
}

func TestCrontabWarnings(t *testing.T) {
	for text, want := range map[string]string{
		"USER=nobody\n@daily ./a":                     "line 1: USER does not change the user",
		"*/5 * * * * ./sync &>/dev/null":              "line 1: a POSIX shell such as dash",
		"SHELL=/bin/dash\n@daily ./a&>>log":           "line 2: a POSIX shell such as dash",
		"SHELL=/bin/bash\n@daily ./a &>log":           "",
		"@daily bash -c './a &>log' # &>":             "",
		"@daily ./a & ./b &":                          "",
		"@daily ./a # highlander: --overlap":          "line 1: flags after the command have no effect",
		"@daily ./a\n# highlander: --overlap":         "line 2: these flags have no effect",
		"# highlander: timeout 10m\n@daily ./a":       "line 1: this comment sets no flags",
		"# highlander --overlap\n@daily ./a":          "line 1: this comment sets no flags",
		"# highlander: runs this file\n@daily ./a":    "",
		"# id: warm\n# @reboot ./warm\n@daily ./a":    `line 3: this job has the id "warm" from above line 2`,
		"# id: a\n# @reboot ./a\n# id: b\n@daily ./b": "",
	} {
		got := ""
		if err := join(mustParse(t, text).Warnings); err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%q: warnings %q, want %q", text, got, want)
		}
	}
}

func TestFlagsBelongToTheNextJob(t *testing.T) {
	plain := idsOf(t, "@daily ./a")[0]
	for above, want := range map[string]string{
		"# highlander: --overlap --timeout 10m":               "--overlap --timeout 10m",
		"#Highlander :--overlap # it is slow\nX=1\n\n# prose": "--overlap",
		"# highlander: --overlap\n# highlander: --retries=2":  "--overlap --retries=2",
		"# highlander: --overlap\n@daily ./b":                 "",
		"# highlander: --overlap\n# 0 5 * * * ./b":            "",
		"# highlander: --overlap\n# 0/15 30 2 L * * * ./b":    "",
		"# highlander: runs this file, with --spread":         "",
		"# highlander: -- see the manual":                     "",
	} {
		entries := mustParse(t, above+"\n@daily ./a").Entries
		if e := entries[len(entries)-1]; strings.Join(e.Flags, " ") != want || e.ID != plain || e.NamedID {
			t.Errorf("below %q the job is %+v, want the flags %q", above, e, want)
		}
	}
}

func FuzzParseCrontab(f *testing.F) {
	f.Add([]byte(sampleCrontab))
	f.Add([]byte("\xff\xfe#\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		tab, err := parseFile(data, Options{})
		if err != nil {
			for line := range strings.Lines(err.Error()) {
				if !strings.HasPrefix(line, "line ") || strings.Contains(line, "\r") {
					t.Errorf("error %q", err)
				}
			}
		}
		for _, e := range tab.Entries {
			suite.Must(t, highlander.ValidateID(e.ID))
			_, err := cron.Parse(e.Schedule, e.Zone)
			suite.Must(t, err)
		}
	})
}

func TestEmptyMAILTOIsNoWarning(t *testing.T) {
	for text, want := range map[string]int{`MAILTO=""`: 0, "MAILTO=": 0, "MAILTO = ''": 0, "MAILTO=\"\"\nMAILTO=ops": 1} {
		tab, err := parseFile([]byte(text+"\n@daily ./report\n"), Options{})
		suite.Must(t, err)
		if len(tab.Warnings) != want {
			t.Errorf("%q: warnings %q, want %d", text, tab.Warnings, want)
		}
	}
}

func TestVariablesAreInTheOrderOfTheirLastAssignments(t *testing.T) {
	tab := mustParse(t, "C=1\nB=2\nA=3\n@daily x\nC=4\n@daily y\n")
	for i, want := range [][]string{{"C=1", "B=2", "A=3"}, {"B=2", "A=3", "C=4"}} {
		if got := tab.Entries[i].Env; !slices.Equal(got, want) {
			t.Errorf("job %d has %q, want %q", i, got, want)
		}
	}
}

func TestCopiesOfVariablesAreLimited(t *testing.T) {
	var short strings.Builder
	for i := range 1024 {
		fmt.Fprintf(&short, "V%d=\n", i)
	}
	long := "V=" + strings.Repeat("x", 64<<10-len("V=")) + "\n"

	// Either counts as 64 KiB, so 1,024 jobs reach the limit.
	for _, variables := range []string{short.String(), long} {
		text := variables + strings.Repeat("@daily x\n", 1030)
		want := fmt.Sprintf("line %d: each job gets a copy of the variables", strings.Count(variables, "\n")+1025)
		tab, err := parseFile([]byte(text), Options{})
		if got := fmt.Sprint(err); !strings.HasPrefix(got, want) || strings.Contains(got, "\n") || len(tab.Entries) > 0 {
			t.Errorf("%d entries and the error %q, want only %q", len(tab.Entries), got, want)
		}
	}
}

// parseFile parses a crontab that has one file.
func parseFile(data []byte, opts Options) (Crontab, error) {
	tab := Parse(opts, File{Data: data})[0]
	return tab, join(tab.Errors)
}

func join(problems []Problem) (err error) {
	for _, problem := range problems {
		err = errors.Join(err, problem)
	}
	return err
}

func TestFilesShareOnlyTheirIDs(t *testing.T) {
	first := File{Path: "/srv/a", Data: []byte("CRON_TZ=Asia/Tokyo\n@daily root ./report\n# id: sync\n@daily root ./sync\n# id: left\n# highlander: --overlap")}
	second := File{Path: "/srv/b", Data: []byte("@daily root ./clean\n# id: sync\n@daily root ./sync\n")}
	tabs := Parse(Options{}, first, second)

	alone, _ := parseFile(second.Data, Options{})
	if !reflect.DeepEqual(tabs[1].Entries, alone.Entries[:1]) {
		t.Errorf("after another file, the entries are %+v, want %+v", tabs[1].Entries, alone.Entries[:1])
	}
	if err := join(tabs[1].Errors); err == nil || !strings.HasPrefix(err.Error(), `line 3: id "sync": the job in line 4 of a has it`) {
		t.Errorf("the error is %v", err)
	}

	tabs = Parse(Options{}, File{Data: []byte("A=1\n@daily ./report")}, File{Data: []byte("A=2\n@daily ./report")})
	joined, _ := parseFile([]byte("A=1\n@daily ./report\nA=2\n@daily ./report"), Options{})
	for i, tab := range tabs {
		if len(tab.Entries) != 1 || tab.Entries[0].ID != joined.Entries[i].ID {
			t.Errorf("file %d has %+v, want the id %s as in one file", i, tab, joined.Entries[i].ID)
		}
	}
}

func TestFilesAgreeOnTheUserColumn(t *testing.T) {
	system := File{Path: "/srv/shop", Data: []byte("@daily root ./report\n")}
	for _, text := range []string{"@daily restic /usr/local/bin/backup", "@daily borg borg create", "@daily ./clean"} {
		other := File{Path: "/srv/backup", Data: []byte("\n" + text)}
		if err := join(Parse(Options{}, other, system)[0].Errors); err == nil || !strings.HasPrefix(err.Error(), "line 2: user: it seems to be missing, while shop has") {
			t.Errorf("%s: the error is %v", text, err)
		}
	}

	restic, empty := File{Data: []byte("@daily restic /usr/local/bin/backup")}, File{Data: []byte("# no job")}
	if tab := Parse(Options{System: new(true)}, restic, system)[0]; tab.Errors != nil || tab.Entries[0].User != "restic" {
		t.Errorf("with the answer, the file is %+v", tab)
	}
	suite.Must(t, join(Parse(Options{}, empty, system)[0].Errors))
}

func TestTypographyInACommandIsNamed(t *testing.T) {
	for command, want := range map[string]string{
		"/srv/report\u00a0--all":      "a no-break space (U+00A0)",
		"/srv/report\u2009--all":      "a typographic space (U+2009)",
		"/srv/\u200breport":           "an invisible character (U+200B)",
		"/srv/report –all":            "the typographic character – (U+2013)",
		"/srv/report --title=“Sales”": "the typographic character “ (U+201C)",
		"/srv/report '1\u00a0km – a' /srv/Peter’s # a\u00a0– b": "",
	} {
		err := join(mustParse(t, "0\u00a02 * * *\u00a0"+command).Warnings)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), "line 1: the command has "+want) {
			t.Errorf("%q: the warning is %v, want %q", command, err, want)
		}
	}
}
