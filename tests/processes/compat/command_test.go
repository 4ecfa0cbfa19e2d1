//go:build unix

package compat

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"highlander/internal/test/servers"
)

func TestFlagsAndTheirDefaultsStay(t *testing.T) {
	forEachPublished(t, func(t *testing.T, old *release) {
		for _, command := range commands {
			want := flagsOf(t, old, command)
			if len(want) == 0 && command != "copy-to" { // its only flag is --help, which is not listed
				t.Errorf("found no flags of %q", command)
			}
			if command == "cron" { // the help is in sections, and each must be read
				must(t, containsAll(want, []string{
					"--max-runs takes a value", "--only-if takes a value", "--notify takes a value", "--allow-host takes a value",
				}))
			}
			_, err := current.run(t, strings.Fields(command+" -h --help")...)
			must(t, err)
			got := append(flagsOf(t, current, command), "-h is --help", "--help takes no value") // they work, but are not listed
			if command == "serve" {
				got = append(got, hiddenFlagsOfServe(t)...)
			}
			if err := containsAll(got, want); err != nil {
				t.Errorf("highlander %s: %v", command, err)
			}
		}
	})
}

// hiddenFlagsOfServe returns the facts about the flags that serve accepts, but only run describes.
func hiddenFlagsOfServe(t *testing.T) (facts []string) {
	for _, fact := range flagsOf(t, current, "run") {
		switch flag := strings.Fields(fact)[0]; flag {
		case "--when-done", "--wait", "--conflict-exit-code", "--stop-exit-code":
			_, err := current.run(t, "serve", flag, "0", "--help")
			must(t, err)
			facts = append(facts, fact)
		}
	}
	return facts
}

var (
	// flagEntry matches the line of a flag, and the lines that are indented further.
	flagEntry   = regexp.MustCompile(`(?m)^(?:  |      )(?:(-\w), )?(--[a-z-]+)( \S)?.*(?:\n {7}.*)*`)
	flagDefault = regexp.MustCompile(`\(default\s+"?(.*?)"?\)$`)
)

// flagsOf returns what the help of a command says about its flags, apart from the wording.
func flagsOf(t *testing.T, r *release, command string) []string {
	var facts []string
	help, err := r.run(t, strings.Fields("help "+command)...)
	must(t, err)
	for _, match := range flagEntry.FindAllStringSubmatch(help, -1) {
		flag := match[2]
		if match[1] != "" {
			facts = append(facts, match[1]+" is "+flag)
		}
		if match[3] != "" {
			facts = append(facts, flag+" takes a value")
		} else {
			facts = append(facts, flag+" takes no value")
		}
		if value := flagDefault.FindStringSubmatch(match[0]); value != nil {
			facts = append(facts, flag+" defaults to "+value[1])
		}
	}
	return facts
}

func TestCopyToStays(t *testing.T) {
	forEachRelease(t, func(t *testing.T, r *release) {
		dir := t.TempDir()
		_, err := r.run(t, "copy-to", dir)
		must(t, err)
		_, err = output(dir, "./highlander", "serve", "--help")
		must(t, err)
	})
}

func TestExitCodesStay(t *testing.T) {
	forEachRelease(t, func(t *testing.T, r *release) {
		noInterpreter := filepath.Join(t.TempDir(), "script")
		must(t, os.WriteFile(noInterpreter, []byte("#!/no/such/interpreter\n"), 0o700))
		node := func(command string, args ...string) []string {
			return append([]string{command, "--id", jobID, "--cluster", "gossip://" + servers.FreeAddr() + "?expect=1"}, args...)
		}
		run := func(args ...string) []string { return node("run", args...) }

		type exit struct {
			when string
			args []string
			want int
		}
		tests := []exit{
			{"asked for help", []string{"help", "clusters"}, 0},
			{"asked for the schema", []string{"schema", "--cluster", "postgres://" + servers.FreeAddr() + "/jobs"}, 0},
			{"the command succeeds", run("--", "true"), 0},
			{"no node answers", []string{"status", "--cluster", "gossip://" + servers.FreeAddr()}, 1},
			{"there are no arguments", nil, 2},
			{"the subcommand is unknown", []string{"no-such-subcommand"}, 2},
			{"a flag is unknown", run("--no-such-flag", "--", "true"), 2},
			{"a value is wrong", run("--restart", "sometimes", "--", "true"), 2},
			{"the URL is empty", run("--cluster", "", "--", "true"), 2},
			{"the command is missing", run(), 2},
			{"the command is not found", run("--", "no-such-command"), 2},
			{"the command fails once", run("--restart", "no", "--", "sh", "-c", "exit 7"), 7},
			{"the command fails too often", run("--max-restarts", "1", "--", "sh", "-c", "exit 7"), 7},
			{"the command cannot start", run("--max-restarts", "0", "--", noInterpreter), 126},
			{"a signal ends the command", run("--restart", "no", "--", "sh", "-c", "kill -KILL $$"), 137},
		}
		tests = append(tests, []exit{
			{"a schedule is valid", []string{"cron", "next", "30 2 * * *"}, 0},
			{"no node answers a check", []string{"status", "--check", jobID, "--cluster", "gossip://" + servers.FreeAddr()}, 1},
			{"no node lists the jobs", []string{"cron", "list", "--cluster", "gossip://" + servers.FreeAddr()}, 1},
			{"a schedule is wrong", []string{"cron", "next", "61 * * * *"}, 2},
			{"the address of --http is malformed", run("--http", "127.0.0.1:99999", "--", "true"), 2},
		}...)
		tests = append(tests, []exit{
			{"no node answers a strict check", []string{"status", "--strict", "--cluster", "gossip://" + servers.FreeAddr()}, 1},
			{"no node answers a request", []string{"cron", "stop", jobID, "--cluster", "gossip://" + servers.FreeAddr()}, 1},
			{"the job to stop is missing", []string{"cron", "stop"}, 2},
			{"elect has no id", []string{"elect", "--http", servers.FreeAddr(), "--cluster", "gossip://" + servers.FreeAddr()}, 2},
			{"the command succeeds without a signal", run("--stop-exit-code", "9", "--", "true"), 0},
		}...)
		tests = append(tests, []exit{
			{"serve has no command", node("serve"), 2},
			{"a worker fails without back-off", node("serve", "--backoff", "0", "--max-restarts", "0", "--", "sh", "-c", "exit 7"), 7},
			{"a worker is done", node("serve", "--restart", "on-failure", "--", "true"), 0},
			{"copy-to has no directory", []string{"copy-to"}, 2},
		}...)

		if got := r.startWith(t, "HIGHLANDER_CONFIG_EXIT_CODE=78", node("serve")...).wait(t); got != 78 {
			t.Errorf("exit code %d for a bad setting, want the 78 of HIGHLANDER_CONFIG_EXIT_CODE", got)
		}
		tests = append(tests, []exit{
			{"the topic of the help is unknown", []string{"help", "no-such-topic"}, 2},
			{"--allow-host lacks --http", run("--allow-host", "ops.example.com", "--", "true"), 2},
			{"--max-runs is negative", node("cron", "--file", crontabFile, "--max-runs", "-1"), 2},
		}...)
		for _, test := range tests {
			if got := r.start(t, test.args...).wait(t); got != test.want {
				t.Errorf("exit code %d when %s, want %d", got, test.when, test.want)
			}
		}

		holder := r.start(t, run("--", "sh", "-c", "echo child started; exec sleep 1000")...)
		holder.awaitReports(t, "child", 1)
		if got := holder.stop(t, syscall.SIGTERM); got != 143 {
			t.Errorf("exit code %d after SIGTERM, want 143", got)
		}

		const exitsCleanly = `trap "exit 0" TERM; echo child started; sleep 1000 & wait`
		holder = r.start(t, run("--stop-exit-code", "9", "--", "sh", "-c", exitsCleanly)...)
		holder.awaitReports(t, "child", 1)
		if got := holder.stop(t, syscall.SIGTERM); got != 9 {
			t.Errorf("exit code %d after SIGTERM, want the 9 of --stop-exit-code", got)
		}
	})
}
