//go:build unix

package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/cronhost"
)

// cronNext runs "cron next" for one tick of each job.
func cronNext(args ...string) (code int, stdout, stderr string) {
	var out, said bytes.Buffer
	code = execute(append([]string{"cron", "next", "--after", "2027-01-01T00:00:00Z", "-n", "1"}, args...), &out, &said)
	return code, out.String(), said.String()
}

// parseCronFlags parses a command line of "highlander cron" for a crontab.
func parseCronFlags(t *testing.T, crontab string, args ...string) (*cronFlags, error) {
	t.Helper()
	cmd := new(cobra.Command)
	flags := addCronFlags(cmd)
	must(t, cmd.ParseFlags(append(args, "--id", "shop", "--file", writeFile(t, "crontab", crontab, 0o600))))
	must(t, flags.parse(cmd, nil))
	return flags, cli.UsageErrors(flags.refusals)
}

func TestCronNextChecksACrontab(t *testing.T) {
	const midnight = "2027-01-02T00:00:00Z "
	for _, c := range []struct{ crontab, flags, prints, warning string }{
		{"# id: a\n@daily true", "--id shop", midnight + "shop/a\n", ""},
		{"# id: warm\n@reboot ./warm-cache", "", "@reboot warm\n", "whenever that node takes it over"},
		{"# @daily true", "", "", "waits for a reload"},
		{"0 0 0 * * * 2020 true", "--id shop", "", "line 1: the years of the schedule have passed"},
		{"@daily bundle-9 exec rake sweep", "--id shop", midnight + "shop/bundle-9-", `line 1: "bundle-9" is not installed`},
		{"@daily no-such-user cd /srv && ./clean", "--id shop", midnight, `user "no-such-user": this host has no such user`},
		{"@daily deploy ./clean", "--id shop --system", midnight + "shop/deploy-", `user "deploy"`},
		{"@daily root ./clean", "--id shop --system=false", midnight + "shop/root-", `"root" is not installed`},
		{"SHELL=/absent\n@daily true", "--id shop", midnight, "line 2: highlander cron would not start here: its SHELL"},
		{"CRON_TZ=UTC\n# highlander: --zone 'Asia/Tokyo'\n@daily true", "--id shop", "2027-01-02T00:00:00+09:00 shop/true-", ""},
		{"# highlander: --retry-delay 1m\n@daily true", "--id shop --retries 2", midnight, ""},
	} {
		code, printed, said := cronNext(append(strings.Fields(c.flags), "--file", writeFile(t, "crontab", c.crontab, 0o600))...)
		if code != 0 || !beginsWith(printed, c.prints) || !strings.Contains(said, c.warning) || c.warning == "" && said != "" {
			t.Errorf("%q %s: exit code %d, it prints %q and says %q", c.crontab, c.flags, code, printed, said)
		}
	}
}

// beginsWith is like strings.HasPrefix, but only an empty text begins with nothing.
func beginsWith(text, prefix string) bool {
	return strings.HasPrefix(text, prefix) && (prefix != "" || text == "")
}

func TestEachBadLineOfACrontabIsPrinted(t *testing.T) {
	bad := []struct{ line, want string }{
		{"# highlander: --timeout 10\n@daily a", `--timeout "10": a duration such as`},
		{"61 * * * * b", `minute "61"`},
		{"# highlander: --spread\n@daily c", "unknown flag: --spread; --drain, --max-late, --overlap,"},
		{"# highlander: --overlap false\n@daily d", `"false" is not a flag`},
		{"# highlander: \u2013overlap\n@daily e", "is not a flag"},
		{"# highlander: --timeout\n@daily f", "needs an argument: --timeout"},
		{"# highlander: --drain -1s\n@daily g", "the flags above it: --drain -1s: it must not be negative"},
		{"# highlander: --retry-delay 1s\n@daily h", "without --retries"},
		{"# highlander: --zone Mars\n@daily i", `unknown time zone "Mars"`},
		{"# highlander: --stop-signal KILL\n@daily j", `--stop-signal "KILL"`},
		{"TZ=Asia/Tokyo 0 5 * * * k", "write CRON_TZ=ZONE"},
	}
	var text string
	var numbers []int
	for _, b := range bad {
		text += b.line + "\n"
		numbers = append(numbers, strings.Count(text, "\n"))
	}
	file := writeFile(t, "crontab", text, 0o600)

	for _, args := range [][]string{{"cron", "--cluster", alone}, {"cron", "next"}} {
		var said bytes.Buffer
		code := execute(append(args, "--id", "shop", "--file", file), &said, &said)
		lines := slices.Collect(strings.Lines(said.String()))
		if code != cli.ExitUsage || len(lines) != len(bad) {
			t.Fatalf("%s exits with %d and says\n%s", args, code, said.String())
		}
		for i, line := range lines {
			if !strings.HasPrefix(line, fmt.Sprintf("highlander: %s: line %d: ", file, numbers[i])) || !strings.Contains(line, bad[i].want) {
				t.Errorf("%s says %q, want %q in line %d", args, line, bad[i].want, numbers[i])
			}
		}
	}
}

func TestFlagsInACommentApplyToOneJob(t *testing.T) {
	const text = `# highlander: --overlap=false --timeout 10m --max-late=1m --retry-delay 3s --rerun
# highlander: --drain 0 --shutdown 7s --stop-signal INT --raw-output
# id: a
@daily true
@daily false
`
	flags, err := parseCronFlags(t, text, "--overlap", "--timeout", "1h", "--retries", "2")
	must(t, err)
	again, _, err := flags.tab.Parse(flags.content)
	must(t, err)

	for _, jobs := range [][]cronhost.Job{flags.jobs, again} {
		for i, want := range []string{"false 10m0s 1m0s 2 3s true -1ns 7s interrupt true true", "true 1h0m0s 0s 2 10s false 20s 5s terminated false false"} {
			j := jobs[i]
			got := fmt.Sprintln(j.Overlap, j.Timeout, j.MaxLate, j.Retries, j.RetryDelay, j.Rerun, j.Drain, j.Command.Shutdown, j.Command.StopSignal, j.RawOutput, j.NamedID)
			if got != want+"\n" {
				t.Errorf("job %d has %swant %s", i, got, want)
			}
		}
	}
}

func TestHostThatIsNotInUTC(t *testing.T) {
	t.Setenv("TZ", "Europe/Stockholm")
	file := func(text string) string { return "--file=" + writeFile(t, "crontab", "# id: a\n"+text, 0o600) }
	const utc, local = "2027-01-01T07:00:00Z", "2027-01-01T07:00:00+01:00"
	for _, c := range []struct {
		args    []string
		prints  string
		refused bool
	}{
		{[]string{"0 7 * * *"}, utc, true},
		{[]string{file("0 7 * * * true")}, utc, true},
		{[]string{file("0 7 * * * true\nCRON_TZ=UTC\n# id: b\n@daily false")}, utc, true},
		{[]string{"0 7 * * *", "--zone", "UTC"}, utc, false},
		{[]string{file("0 7 * * * true"), "--zone", "local"}, local, false},
		{[]string{file("CRON_TZ=UTC\n0 7 * * * true")}, utc, false},
		{[]string{file("# highlander: --zone local\n0 7 * * * true")}, local, false},
		{[]string{"@every 1h"}, "2027-01-01T01:00:00Z", false},
	} {
		code, printed, said := cronNext(c.args...)
		if !strings.HasPrefix(printed, c.prints) || strings.Contains(said, "give --zone Europe/Stockholm") != c.refused || (code != 0) != c.refused {
			t.Errorf("%q prints %q and says %q", c.args, printed, said)
		}
	}

	checkRefusals(t, strings.Fields("cron --id a --schedule @daily --cluster "+alone+" true"), `"@daily" needs a time zone`)
	checkRefusals(t, strings.Fields("cron --id a --schedule @hourly --cluster "+alone+" true"))

	flags, err := parseCronFlags(t, "@daily true", "--zone", "local")
	must(t, err)
	if got := flags.jobs[0].Zone.String(); got != "Europe/Stockholm" {
		t.Errorf("the zone is stored as %q", got)
	}
}

func TestUserThatCannotRunAJobIsRefusedAtTheStart(t *testing.T) {
	cases := map[string]string{"@daily no-such-user cd / && true": `line 1: user "no-such-user": this host has no such user`}
	if _, err := user.Lookup("bin"); err == nil {
		cases["PATH=/absent\n@daily bin ./a"] = `"bin" is a user here, and not a program`
		program := filepath.Join(t.TempDir(), "bin")
		must(t, os.WriteFile(program, nil, 0o700))
		for _, command := range []string{"bin bin create", "bin /bin/sh -c true", "bin nice bin create", "bin backup.sh"} {
			cases["PATH="+filepath.Dir(program)+"\n@daily "+command] = `"bin" is a user here, and a program too`
		}
	}
	if os.Geteuid() != 0 {
		cases["@daily root true"] = "is neither root nor that user"
	}
	for crontab, want := range cases {
		if _, err := parseCronFlags(t, crontab); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: error %v, want %q", crontab, err, want)
		}
	}
}

func TestCronNext(t *testing.T) {
	got := command(t, "cron", "next", "30 2 * * *", "--zone", "Europe/Berlin", "--after", "2027-03-27T00:00:00Z", "-n", "3")
	if want := "2027-03-27T02:30:00+01:00\n2027-03-28T03:00:00+02:00\n2027-03-29T02:30:00+02:00\n"; got != want {
		t.Errorf("it prints\n%s", got)
	}
	file := writeFile(t, "crontab", "CRON_TZ=Asia/Tokyo\n# id: report\n@daily true\n", 0o600)
	if got := command(t, "cron", "next", "--file", file, "--after", "2027-03-27T00:00:00Z", "-n", "1"); got != "2027-03-28T00:00:00+09:00 report\n" {
		t.Errorf("of a crontab it prints %q", got)
	}
}

func TestCronRefusesBadInputInOneLine(t *testing.T) {
	t.Setenv(clusterEnv, alone)
	crontab := func(text string) string { return writeFile(t, "crontab", text, 0o600) }
	job := func(args ...string) []string {
		return append(append([]string{"--id", "a", "--schedule", "@daily"}, args...), "--", "true")
	}
	for want, args := range map[string][]string{
		`--schedule "0 24 * * *": hour "24"`: {"--id", "a", "--schedule", "0 24 * * *", "--", "true"},
		"are the quotes":                     {"--id", "a", "--schedule", "30", "2", "x"},
		`--zone: unknown time zone "CEST"`:   job("--zone", "CEST"),
		"--drain -1s":                        job("--drain", "-1s"),
		"without --only-if":                  job("--only-if-timeout", "1s"),
		"without --retries":                  job("--retry-delay", "1s"),
		"--id is missing":                    {"--schedule", "@daily", "--", "true"},
		"the command is missing":             {"--id", "a", "--schedule", "@daily"},
		"the command cannot be run":          {"--id", "a", "--schedule", "@daily", "--", "./absent"},
		`unknown command "ls"`:               {"ls"},
		"one or the other":                   job("--file", "x"),
		"no such file":                       {"--file", "absent"},
		"--system has no effect":             job("--system"),
		"at most 64 are allowed":             {"--id", strings.Repeat("x", 65), "--file", "x"},
		"/ is not allowed":                   {"--id", "shop/eu", "--file", "x"},
		"--spread: the jobs of a crontab":    {"--id", "shop", "--file", "x", "--spread"},
		"with the name of the crontab":       {"--id", "shop", "--file", crontab("# id: " + strings.Repeat("x", 253) + "\n@daily true\n")},
		`crontab: line 2: minute "61"`:       {"--id", "shop", "--file", crontab("@every 1s true\n61 * * * * true\n")},
		"line 2: its SHELL cannot be run":    {"--id", "shop", "--file", crontab("SHELL=/absent\n@daily true\n")},
		"--after":                            {"next", "@daily", "--after", "tomorrow"},
		"in quotes":                          {"next", "30", "2"},
	} {
		var log bytes.Buffer
		code := execute(append([]string{"cron"}, args...), io.Discard, &log)
		if said := log.String(); code != cli.ExitUsage || !strings.Contains(said, want) || strings.Count(said, "\n") != 1 {
			t.Errorf("%q exits with %d and says %q, want %q", args, code, said, want)
		}
	}
}

func TestLineThatCronWouldStartInTheHomeIsRefused(t *testing.T) {
	home := filepath.Dir(writeFile(t, "tmp", "", 0o600))
	t.Setenv("HOME", home)
	const line = "@daily find tmp -mtime +7 -delete\n"
	if _, err := parseCronFlags(t, line); !strings.Contains(fmt.Sprint(err), "write HOME="+home+" above the line") {
		t.Errorf("the error is %v", err)
	}
	_, err := parseCronFlags(t, "HOME="+home+"\n"+line)
	must(t, err)
}
