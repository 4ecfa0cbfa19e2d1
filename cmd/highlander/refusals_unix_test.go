//go:build unix

package main

import (
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"highlander/cmd/highlander/internal/cli"
)

// checkRefusals checks that a subcommand that starts a node reports one line for each of want, and no other. It
// adds a refusal of its own, so that no node starts in this process.
func checkRefusals(t *testing.T, args []string, want ...string) {
	t.Helper()
	var said strings.Builder
	code := execute(slices.Insert(slices.Clone(args), 1, "--on-failure", "true", "--on-failure", "false"), io.Discard, &said)
	lines := slices.Collect(strings.Lines(said.String()))
	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, "--on-failure is given more than once") })
	if code != cli.ExitUsage || !slices.EqualFunc(lines, want, strings.Contains) || strings.Contains(said.String(), "s3cret") {
		t.Errorf("%q exits with %d and says\n%swant %q", args, code, said.String(), want)
	}
}

func TestOneStartListsAllRefusals(t *testing.T) {
	file := writeFile(t, "crontab", "61 * * * * true\n@daily true\n", 0o600)
	args := []string{"cron", "--file", file, "--notify", "echo s3cret", "--notify", "true"}
	ofFile := []string{`line 1: minute "61"`, "add --id NAME", "above line 2, write: # id: true-"}
	checkRefusals(t, args, append(ofFile, "--cluster is missing", "--notify is given more than once")...)
	checkRefusals(t, append(args, "--cluster", "gossip://:7946?insecure=true"), append(ofFile, "no quorum", "--notify is given more than once")...)
}

func TestNodeNeedsAURL(t *testing.T) {
	for _, line := range []string{"serve --id a true", "run --id a true", "elect --id a --http 0", "cron --id a --schedule @daily true"} {
		args := strings.Fields(line)
		checkRefusals(t, args, "or --cluster gossip:// for this machine alone")
		checkRefusals(t, slices.Insert(args, 1, "--cluster", "gossip://"))
	}

	t.Setenv(clusterEnv, "gossip://")
	checkRefusals(t, strings.Fields("serve --id a true"))
}

func TestInspectingCommandNeedsNoURL(t *testing.T) {
	if _, err := clusterOf(newStatusCommand(), quietLog); err != nil {
		t.Error(err)
	}
}

func TestOnlyJobsThatOtherHostsCanReachNeedAQuorum(t *testing.T) {
	cronOn := func(url string) []string {
		return strings.Fields("cron --id a --schedule @daily --cluster " + url + " true")
	}
	const open = "gossip://:7946?insecure=true"
	checkRefusals(t, cronOn(open), "--cluster: the gossip:// URL has no quorum")
	checkRefusals(t, cronOn(open+"&quorum=0"))
	checkRefusals(t, cronOn(open+"&quorum=2"))
	checkRefusals(t, cronOn(alone))
	checkRefusals(t, cronOn("redis://"+busyAddr(t)))

	for _, line := range []string{"serve --id a --cluster URL true", "run --id a --cluster URL true", "elect --id a --http 0 --cluster URL"} {
		checkRefusals(t, strings.Fields(strings.Replace(line, "URL", open, 1)))
	}
}

func TestRepeatedFlagIsRefusedIfItLosesAValue(t *testing.T) {
	file, other := writeFile(t, "crontab", "@daily true\n", 0o600), writeFile(t, "other", "", 0o600)
	cronWith := func(flags string) []string { return strings.Fields("cron --id a --cluster " + alone + " " + flags) }
	checkRefusals(t, cronWith("--file "+other+" --file "+file), "--file is given more than once")
	checkRefusals(t, cronWith("--schedule @daily --schedule @hourly true"), "--schedule is given more than once")
	checkRefusals(t, cronWith("--only-if false --only-if true --file "+file), "--only-if is given more than once")

	checkRefusals(t, cronWith("--file "+file+" --file "+file+" --notify true --notify true"))
	// The OPTIONS of a unit may override its settings, and name another file than the unit's.
	checkRefusals(t, cronWith("--file "+file+".absent --system --file "+file+" --system=false --id b"))

	if code, _, said := cronNext("--id", "a", "--file", other, "--file", file); code != cli.ExitUsage || !strings.Contains(said, "more than once") {
		t.Errorf("cron next exits with %d and says %q", code, said)
	}
}

func TestUnitIsRefusedWhereItWouldRunTwice(t *testing.T) {
	const refusal = `the work of "systemctl restart" would go on`
	for subcommand, want := range map[string]struct{ detached, attached []string }{
		"serve":                  {[]string{refusal}, []string{refusal}},
		"serve --restart no":     {[]string{refusal}, []string{refusal}},
		"run --restart always":   {[]string{refusal}, []string{refusal}},
		"run --when-done hold":   {detached: []string{refusal}},
		"run":                    {},
		"cron --schedule @daily": {},

		"serve --when-done hold":                  {detached: []string{refusal}},
		"serve --when-done hold --restart always": {[]string{refusal}, []string{refusal}},
	} {
		shell := strings.Fields(subcommand + " --id a --cluster " + alone + " -- sh -c")
		checkRefusals(t, append(shell, "systemctl restart app"), want.detached...)
		checkRefusals(t, append(shell, "systemctl restart --wait app"), want.attached...)
	}
}

func TestCommentsFromTheRefusalKeepTheIDs(t *testing.T) {
	t.Setenv("TZ", "UTC")
	lines := []string{"@daily true", "# highlander: --overlap", "@hourly true", "# id: named", "@daily false", "@daily echo", "@daily echo"}
	file := writeFile(t, "crontab", strings.Join(lines, "\n"), 0o600)
	code, ticks, said := cronNext("--file", file)
	if code != cli.ExitUsage || strings.Count(ticks, "\n") != 5 {
		t.Fatalf("cron next exits with %d and prints\n%s", code, ticks)
	}
	checkRefusals(t, []string{"cron", "--cluster", alone, "--file", file}, slices.Collect(strings.Lines(said))...)
	checkRefusals(t, []string{"cron", "--cluster", alone, "--file", file, "--id", "shop"})

	for _, remedy := range regexp.MustCompile(`above line (\d), write: (.*)`).FindAllStringSubmatch(said, -1) {
		lines = slices.Insert(lines, int(remedy[1][0]-'1'), remedy[2])
	}
	must(t, os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600))
	checkRefusals(t, []string{"cron", "--cluster", alone, "--file", file})
	if code, got, said := cronNext("--file", file); code != 0 || got != ticks {
		t.Errorf("with the comments, cron next exits with %d and prints\n%s%swant\n%s", code, got, said, ticks)
	}
}
