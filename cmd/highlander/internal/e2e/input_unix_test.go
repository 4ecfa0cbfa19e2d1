//go:build unix

package e2e

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Each line that the user gets says what is wrong and what is allowed, and
// nothing was started by then.
func TestBadInputIsAnsweredInOneLine(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	noExec := writeFile(t, "no-exec", "#!/bin/sh\n", 0o644)
	busy := busyAddr(t)
	kubeconfig := writeFile(t, "kubeconfig", `{apiVersion: v1, kind: Config, current-context: here,
		clusters: [{name: here, cluster: {server: "https://127.0.0.1:1"}}], contexts: [{name: here, context: {cluster: here}}]}`, 0o600)

	const run = "run --id x --cluster gossip://127.0.0.1:0 "
	for _, c := range []struct {
		name string
		args []string // of highlander; what to run is added
		argv []string // instead of what would be run
		env  string   // HIGHLANDER_CLUSTER
		code int
		line string // after "highlander: "; what the system has to say may follow
	}{
		// The id.
		{name: "no id", args: []string{"run"}, code: 2,
			line: `--id is missing; write it before the command, as in: highlander run --id ID -- COMMAND`},
		{name: "empty id", args: []string{"run", "--id", ""}, code: 2,
			line: `--id: invalid id: it is empty; 1 to 255 bytes of UTF-8 are allowed`},
		{name: "over-long id", args: []string{"run", "--id", strings.Repeat("x", 256)}, code: 2,
			line: `--id: invalid id "xxxxxxxxxxxxxxxxxxxx"...: it has 256 bytes; at most 255 are allowed`},
		{name: "control character in the id", args: []string{"run", "--id", "a\nb"}, code: 2,
			line: `--id: invalid id "a\nb": control character U+000A is not allowed`},
		{name: "id that is not UTF-8", args: []string{"run", "--id", "a\xff"}, code: 2,
			line: `--id: invalid id "a\xff": it is not UTF-8`},

		// Slips that would start a second command.
		{name: "id from an unset variable", args: words("run --id"), code: 2,
			line: `--id has no value: "--" follows it; is a shell variable empty?`},
		{name: "id from an unset variable before a flag", args: words("run --id --cluster=redis://me:s3cret@db"), code: 2,
			line: `--id has no value: "--cluster" follows it; is a shell variable empty?`},
		{name: "other flag that swallows the cluster", args: words("run --id x --events --cluster redis://db"), code: 2,
			line: `--events has no value: "--cluster" follows it; is a shell variable empty?`},
		{name: "id with a space at its end", args: []string{"run", "--id", "mailer "}, code: 2,
			line: `--id "mailer ": it begins or ends with white space, and would be another id than "mailer"`},
		{name: "id with a byte order mark", args: []string{"run", "--id", "\ufeffmailer"}, code: 2,
			line: `--id "\ufeffmailer": it begins or ends with white space, and would be another id than "mailer"`},
		{name: "id in quotes", args: words("run --id 'mailer'"), code: 2,
			line: `--id "'mailer'": it includes the quotes, and would be another id than "mailer"`},
		{name: "id from a variable that was not expanded", args: words("run --id mailer-$(ENV)"), env: alone, code: 2,
			line: `--id "mailer-$(ENV)": it has a variable that was not expanded`},
		{name: "DSN after the command", args: words("run --id x true --cluster me:s3cret@tcp(db)/jobs"), argv: []string{}, env: alone, code: 2,
			line: `--cluster comes after the command "true"`},
		{name: "cluster after the command", args: words("run --id x true --cluster redis://me:s3cret@db"), argv: []string{}, code: 2,
			line: `--cluster comes after the command "true", which would get it; write highlander's flags first, then --`},
		{name: "cluster after the command, and another in the environment", args: words("run --id x true -v --cluster=redis://db"), argv: []string{}, env: alone, code: 2,
			line: `--cluster comes after the command "true"`},

		// Checks.
		{name: "empty health command", args: words(run + "--health-cmd="), code: 2,
			line: `--health-cmd is empty; give a command, or leave the flag out`},
		{name: "empty array as a check", args: words(run + "--only-if []"), code: 2,
			line: `--only-if is empty; give a command, or leave the flag out`},
		{name: "health URL that is not HTTP", args: words(run + "--health-url tcp://me:s3cret@db"), code: 2,
			line: `--health-url has the scheme "tcp"; a URL such as http://localhost:8080/healthz is allowed`},
		{name: "health URL without a host", args: words(run + "--health-url /healthz"), code: 2,
			line: `--health-url has no host; a URL such as`},
		{name: "health URL that cannot be parsed", args: words(run + "--health-url http://me:s3cret%zz@db"), code: 2,
			line: `--health-url cannot be parsed; a URL such as`},
		{name: "health interval without a check", args: words(run + "--health-interval 1s"), code: 2,
			line: `--health-interval has no effect without --health-cmd or --health-url`},
		{name: "only-if time-out without a check", args: words(run + "--only-if-timeout 1s"), code: 2,
			line: `--only-if-timeout has no effect without --only-if`},
		{name: "negative retries", args: words(run + "--health-cmd true --health-retries -1"), code: 2,
			line: `--health-retries -1: it must not be negative`},

		// Flags.
		{name: "negative back-off", args: words(run + "--backoff -1s"), code: 2,
			line: `--backoff -1s: it must not be negative`},
		{name: "negative wait", args: words(run + "--wait -1s"), code: 2,
			line: `--wait -1s: it must not be negative`},
		{name: "exit code that is none", args: words(run + "--wait 0 --conflict-exit-code 256"), code: 2,
			line: `--conflict-exit-code 256: 0 to 255 are allowed`},
		{name: "exit code without wait", args: words(run + "--conflict-exit-code 0"), code: 2,
			line: `--conflict-exit-code has no effect without --wait`},
		{name: "recovery without failure", args: words(run + "--on-recovery true"), code: 2,
			line: `--on-recovery has no effect without --on-failure`},
		{name: "stop signal that cannot be caught", args: words(run + "--stop-signal KILL"), code: 2,
			line: `--stop-signal "KILL": TERM, INT, QUIT, HUP, USR1, USR2, WINCH, ALRM and their numbers are allowed`},
		{name: "unknown flag", args: words(run + "--idd y"), code: 2,
			line: `unknown flag: --idd; see highlander run --help`},
		{name: "unknown flag with a line break", args: []string{"run", "--a\nb"}, code: 2,
			line: `unknown flag: --a\nb; see highlander run --help`},
		{name: "unknown short flag", args: words(run + "-z"), code: 2,
			line: `unknown shorthand flag: 'z' in -z; see highlander run --help`},
		{name: "flag without its value", args: words("status --cluster"), argv: []string{}, code: 2,
			line: `flag needs an argument: --cluster; see highlander status --help`},
		{name: "negative duration", args: words(run + "--shutdown -1s"), code: 2,
			line: `--shutdown -1s: it must be above zero`},
		{name: "no duration at all", args: words(run + "--shutdown 0"), code: 2,
			line: `--shutdown 0s: it must be above zero`},
		{name: "duration without unit", args: words(run + "--shutdown 5"), code: 2,
			line: `--shutdown "5": a duration such as 5s, 500ms or 1m30s is allowed; see highlander run --help`},
		{name: "restart", args: words(run + "--restart never"), code: 2,
			line: `--restart "never": on-failure, always and no are allowed`},
		{name: "negative restarts", args: words(run + "--max-restarts -1"), code: 2,
			line: `--max-restarts -1: it must not be negative`},
		{name: "restarts that are no number", args: words(run + "--max-restarts many"), code: 2,
			line: `--max-restarts "many": a whole number is allowed; see highlander run --help`},
		{name: "when-done", args: words(run + "--when-done stop"), code: 2,
			line: `--when-done "stop": exit and hold are allowed`},
		{name: "log format", args: words(run + "--log-format xml"), code: 2,
			line: `--log-format "xml": text and json are allowed`},
		{name: "log level", args: words(run + "--log-level loud"), code: 2,
			line: `--log-level "loud": debug, info, warn and error are allowed; see highlander run --help`},
		{name: "events in no directory", args: words(run + "--events " + dir + "/none/events"), code: 1,
			line: `--events: open ` + dir + `/none/events: no such file or directory`},
		{name: "events in a directory", args: words(run + "--events " + dir), code: 1,
			line: `--events: open ` + dir + `: is a directory`},

		// The command.
		{name: "no command", args: words(run), argv: []string{}, code: 2,
			line: `the command is missing; write it after --, as in: highlander run --id ID -- COMMAND`},
		{name: "command that does not exist", args: words(run), argv: []string{dir + "/none"}, code: 2,
			line: `the command cannot be run: exec: "` + dir + `/none": stat ` + dir + `/none: no such file or directory`},
		{name: "command that is not in PATH", args: words(run), argv: []string{"no-such-command"}, code: 2,
			line: `the command cannot be run: exec: "no-such-command": executable file not found in $PATH`},
		{name: "command that is not executable", args: words(run), argv: []string{noExec}, code: 2,
			line: `the command cannot be run: exec: "` + noExec + `": permission denied`},
		{name: "command that is a directory", args: words(run), argv: []string{dir}, code: 2,
			line: `the command cannot be run: exec: "` + dir + `": is a directory`},
		{name: "command that is empty", args: words(run), argv: []string{""}, code: 2,
			line: `the command cannot be run: exec: "": executable file not found in $PATH`},

		// The cluster.
		{name: "cluster that is no URL", args: words("run --id x --cluster 127.0.0.1:7946"), code: 2,
			line: `--cluster: it has to begin with gossip://, etcd://, etcds://, kubernetes://, `},
		{name: "cluster that is empty", args: words("run --id x --cluster="), env: "gossip://127.0.0.1:0", code: 2,
			line: `--cluster is empty; give the URL that all hosts share, such as --cluster 'postgres://USER@HOST/DATABASE', or --cluster gossip:// for this machine alone`},
		{name: "cluster from the environment that is empty", args: words("run --id x"), env: " ", code: 2,
			line: `HIGHLANDER_CLUSTER is empty; give the URL that all hosts share, such as --cluster 'postgres://USER@HOST/DATABASE', or --cluster gossip:// for this machine alone`},
		{name: "cluster from the environment", args: words("run --id x"), env: "127.0.0.1", code: 2,
			line: `HIGHLANDER_CLUSTER: it has to begin with gossip://, etcd://, etcds://, kubernetes://, `},
		{name: "status of a cluster from the environment", args: words("status"), argv: []string{}, env: "gossip://127.0.0.1:1?x=y\n", code: 2,
			line: `HIGHLANDER_CLUSTER: unknown parameter "x"; allowed are join, `},
		{name: "what is no URL with a password", args: words("run --id x --cluster host=db,password=s3cret"), code: 2,
			line: `--cluster: parameter "host": another one has become part of it; separate KEYWORD=VALUE pairs with spaces`},
		{name: "DSN of MySQL without tcp", args: words("run --id x --cluster app:s3cret@db:3306/jobs"), code: 2,
			line: `--cluster: it has to begin with a scheme, such as postgres:// or mysql://; a DSN of MySQL has the form USER:PASSWORD@tcp(`},
		{name: "unknown parameter", args: words("run --id x --cluster gossip://127.0.0.1:0?joins=a"), code: 2,
			line: `--cluster: unknown parameter "joins"; allowed are join, name, label, key-file, `},
		{name: "port in use", args: words("run --id x --cluster gossip://" + busy), code: 1,
			line: `--cluster: cannot listen on address ` + busy + `: address already in use; to let several processes of a host share the URL, add ports=8 to it on every host`},
		{name: "address to join that is no host", code: 2,
			args: words("run --id x --log-level error --cluster gossip://127.0.0.1:0?join=no-such..host"),
			line: `--cluster: join "no-such..host": HOST and HOST:PORT are allowed`},

		// etcd.
		{name: "etcd with a password where the port is", args: words("run --id x --cluster etcd://me:s3cret%zz@db"), code: 2,
			line: `--cluster: invalid URL escape "%zz"`},

		// PostgreSQL.
		{name: "password in a URL that cannot be parsed", args: words("run --id x --cluster postgres://me:s3cret@db:port/jobs"), code: 2,
			line: `--cluster: `},
		{name: "password with a character that is not allowed", args: words("run --id x --cluster postgres://me:s3cret%zz@db/jobs"), code: 2,
			line: `--cluster: `},
		{name: "password as a parameter beside a bad one", args: words("status --cluster postgres://db/jobs?password=s3cret&sslmode=perhaps"), argv: []string{}, code: 2,
			line: `--cluster: `},
		{name: "schema of what has none", args: words("schema --cluster etcd://db"), argv: []string{}, code: 2,
			line: `--cluster: only postgres:// and mysql:// have a schema; name the one to print, as in --cluster postgres://HOST/DATABASE`},
		{name: "schema of nothing", args: words("schema"), argv: []string{}, code: 2,
			line: `--cluster: only postgres:// and mysql:// have a schema; name the one to print, as in --cluster postgres://HOST/DATABASE`},

		// Kubernetes.
		{name: "namespace that is none", args: words("run --id x --cluster kubernetes://My_Jobs?kubeconfig=" + kubeconfig), code: 2,
			line: `--cluster: namespace "My_Jobs": `},

		// NATS and Redis.
		{name: "password of Redis where the port is", args: words("run --id x --cluster redis://me:s3cret%zz@db"), code: 2,
			line: `--cluster: `},

		// Other commands.
		{name: "unknown command", args: words("rum"), argv: []string{}, code: 2,
			line: `unknown command "rum" for "highlander"; see highlander --help`},
		{name: "unknown flag of highlander", args: words("--verbose"), argv: []string{}, code: 2,
			line: `unknown flag: --verbose; see highlander --help`},
		{name: "argument of status", args: words("status hello"), argv: []string{}, code: 2,
			line: `unknown command "hello" for "highlander status"; see highlander status --help`},
		{name: "argument of demo", args: words("demo hello"), argv: []string{}, code: 2,
			line: `unknown command "hello" for "highlander demo"; see highlander demo --help`},
		{name: "no switch", args: words("status --json=perhaps"), argv: []string{}, code: 2,
			line: `--json "perhaps": true and false are allowed; see highlander status --help`},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			marker := filepath.Join(t.TempDir(), "marker")
			args := c.args
			if c.argv == nil {
				c.argv = []string{"touch", marker}
			}
			if len(c.argv) > 0 {
				args = append(append(args, "--"), c.argv...)
			}
			p := prepare(t, args...)
			if c.env != "" {
				p.cmd.Env = append(p.cmd.Env, clusterEnv+"="+c.env)
			}
			p.start()
			p.exits(c.code)
			got := p.stderr.all()
			if strings.Count(got, "\n") != 1 || !strings.Contains(got, c.line) {
				t.Errorf("it says\n%snot one line with\n%s", got, c.line)
			}
			if !strings.HasPrefix(got, "highlander: "+c.line) {
				t.Errorf("the line does not begin with %q", "highlander: "+c.line)
			}
			if strings.Contains(got, "s3cret") {
				t.Error("it tells the password")
			}
			if strings.Contains(got, "Config.") {
				t.Error("it speaks of Go")
			}
			if out := p.stdout.all(); out != "" {
				t.Errorf("standard output has %q", out)
			}
			if exists(marker) {
				t.Error("the command was run")
			}
		})
	}
}

func words(line string) []string { return strings.Fields(line) }

// busyAddr returns an address at which somebody listens already.
func busyAddr(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { l.Close() })
	return l.Addr().String()
}

func TestWithoutACommandThereIsHelpAndAnError(t *testing.T) {
	t.Parallel()
	p := start(t)
	p.exits(2)
	if got := p.stderr.all(); !strings.Contains(got, "Run on every host:") || p.stdout.all() != "" {
		t.Errorf("it says %q, and %q on standard output", got, p.stdout.all())
	}
}

func TestUnreachableClusterIsWaitedFor(t *testing.T) {
	t.Parallel()
	urls := clusterURLs(t, 2)
	first := startNode(t, urls[0]+"&expect=2", "echo ran")
	second := startNode(t, urls[1]+"&expect=2", "echo ran")
	first.exits(0)
	second.exits(0)
}

func TestEventsThatCannotBeWrittenAreLogged(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat("/dev/full"); err != nil {
		t.Skip("there is no /dev/full here")
	}
	p := startNode(t, alone, "echo ran", "--events", "/dev/full")
	p.exits(0)
	p.stderr.next("cannot write an event", "no space left on device")
}
