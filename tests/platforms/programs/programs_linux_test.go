package programs

import (
	"regexp"
	"strings"
	"testing"

	"highlander/cron"
)

// program is a script that must print the same under highlander as it does directly.
type program struct {
	name   string
	script string
	want   string // a regular expression for the whole output, which shows that the script works
}

// stops is the output of a program that waits for SIGTERM. The others must succeed by themselves.
const stops = "ready\nstopped\n"

var programs = []program{
	{"session", `echo $(($(cut -d' ' -f6 /proc/$$/stat) == $$))`, "1\n"},
	{"OOM score", `cat /proc/self/oom_score_adj`, "200\n"},
	{"nice value", `nice`, `-?\d+\n`},
	{"umask", `umask`, "0027\n"},
	{"resource limits", `grep -v 'file locks' /proc/self/limits`, `.*open files +1000 .*`},
	{"signals", `exec grep -E 'SigBlk|SigIgn' /proc/self/status`, `SigBlk:\s0+\nSigIgn:.*`},

	{"Java limits", `java Probe limits`, `\d+ MB, \d+ CPUs\n`},
	{"Java child", `java Probe spawn`, "child\n3\n"},
	{"Java stop", `exec java Probe wait`, stops},

	{"Node child", `node -p 'child_process.spawnSync("sh", ["-c", "echo child; exit 3"], {stdio: "inherit"}).status'`, "child\n3\n"},
	{"Node stop", `exec node -e '
		const timer = setInterval(() => {}, 1000)
		process.on("SIGTERM", () => { console.log("stopped"); clearInterval(timer) })
		console.log("ready")'`, stops},

	{"Python pool", `python3 -c 'import multiprocessing; print(multiprocessing.Pool(2).map(abs, [-1, -2]))'`, `\[1, 2\]\n`},
	{"Python stop", `exec python3 -uc 'if True:
		import signal
		signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
		print("ready")
		signal.sigwait([signal.SIGTERM])
		print("stopped")'`, stops},

	{"PHP child", `php -r 'system("echo child; exit 3", $code); echo $code, "\n";'`, "child\n3\n"},
	{"PHP stop", `exec php -r '
		pcntl_async_signals(true);
		pcntl_signal(SIGTERM, function () { exit("stopped\n"); });
		echo "ready\n";
		while (true) sleep(1);'`, stops},

	{"gpg", `echo dump | ` + gpg + ` -c >dump.gpg; ` + gpg + ` -d dump.gpg`, "dump\n"},
	{"ssh", `echo dump | ` + ssh + ` server 'whoami; cat; exit 3' || echo $?`, "other\ndump\n3\n"},
	{"sudo", `echo dump | sudo -u other sh -c 'whoami; cat; exit 3' || echo $?`, "other\ndump\n3\n"},
}

const (
	gpg = "gpg --batch --passphrase secret"
	ssh = "ssh -F ssh_config"
)

func TestProgramsBehaveAsWithoutHighlander(t *testing.T) {
	if !enterSandbox(t) {
		return
	}
	for _, p := range programs {
		for _, a := range []account{root, plain} {
			t.Run(p.name+"/"+a.name, func(t *testing.T) {
				t.Parallel()
				p.compare(t, func(t *testing.T) *host { return newHostFor(t, a, p.script) })
			})
		}
	}
}

// newHostFor returns a host that has an SSH server if the script needs one.
func newHostFor(t *testing.T, a account, script string) *host {
	t.Helper()
	h := newHost(t, a)
	if strings.Contains(script, ssh) {
		h.startSSHD()
	}
	return h
}

// compare runs the program directly, under serve and under cron, each time on a new host.
func (p program) compare(t *testing.T, newHost func(*testing.T) *host) {
	want, wantCode := p.finish(newHost(t).start("sh", "-ec", p.script))
	t.Logf("directly: %.80q, exit code %d", want, wantCode)
	if !regexp.MustCompile(`(?s)^` + p.want + `$`).MatchString(want) {
		t.Fatalf("the output does not match %q", p.want)
	}

	t.Run("serve", func(t *testing.T) {
		got, code := p.finish(newHost(t).serve(p.script))
		if got != want || code != wantCode {
			t.Errorf("got %q and exit code %d, want %q and %d", got, code, want, wantCode)
		}
	})

	t.Run("cron", func(t *testing.T) {
		node := newHost(t).startCron(job{id: "job", script: p.script})
		node.request("trigger", "job")
		outcome := cron.Succeeded
		if p.want == stops {
			node.awaitOutput("ready\n")
			node.request("stop", "job")
			outcome = cron.Interrupted
		}
		node.wantOutcome("job", 1, outcome)
		node.terminate()
		node.wait() // for the rest of the output
		if got := node.output(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// finish returns the output and the exit code of the program, after stopping it if it waits for that.
func (p program) finish(running *process) (output string, code int) {
	if p.want == stops {
		running.awaitOutput("ready\n")
		running.terminate()
	}
	code = running.wait()
	return running.output(), code
}

// serve runs a script once. The node starts with a blocked signal, which the script must not inherit.
func (h *host) serve(script string) *process {
	return h.start("env", "--block-signal=USR1",
		"highlander", "serve", "--id", "test", "--restart", "no", "--shutdown", "1m", "--", "sh", "-ec", script)
}
