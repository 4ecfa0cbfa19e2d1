package e2e

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"highlander/gossip"
	"highlander/internal/test/suite"
)

const (
	exposedCrontab = "other users can change the crontab"
	openCluster    = "the cluster has no key"
)

func needRootForUsers(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		suite.Need(t, "chown", errors.New("the test does not run as root"))
	}
}

func TestCrontabThatOthersCanChangeWarnsAtTheStartAndAtEachReload(t *testing.T) {
	t.Parallel()
	file := writeFile(t, "crontab", "@daily true\n", 0o600)
	must(t, os.Chmod(file, 0o666))
	p := start(t, "cron", "--id", "shop", "--file", file, "--cluster", patientAlone)
	p.stderr.next("level=WARN", exposedCrontab, file+" has the mode 0666", "chmod go-w")

	must(t, os.WriteFile(file, []byte("@hourly true\n"), 0))
	p.stderr.next("the crontab was reloaded")
	p.stderr.next("level=WARN", exposedCrontab)

	must(t, os.Chmod(file, 0o644))
	p.signal(syscall.SIGUSR2)
	p.stderr.next("the crontab was reloaded")
	p.signal(syscall.SIGTERM)
	p.exits(0)
	if count := p.stderr.count(exposedCrontab); count != 2 {
		t.Errorf("it has warned %d times, want 2", count)
	}
}

// The default cluster has fixed ports, so the test needs a network of its own.
func TestKeyProtectsTheDefaultCluster(t *testing.T) {
	t.Parallel()
	suite.Need(t, "network", exec.CommandContext(t.Context(), "unshare", "--net", "ip", "link", "set", "lo", "up").Run())
	needRootForUsers(t)
	file := writeFile(t, "crontab", "@daily root true\n", 0o600)
	const script = `ip link set lo up
		"$0" cron --id shop --system --file "$1" --cluster gossip:// &
		until "$0" cron list shop >/dev/null 2>&1; do sleep 0.1; done
		env -u ` + gossip.KeyEnv + ` "$0" cron pause shop >/dev/null && echo paused || echo refused
		kill $!; wait`

	for key, want := range map[string]string{"": "paused", gossip.KeyEnv + "=" + strings.Repeat("ab", 32): "refused"} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			p := newProcess(t, "unshare", []string{"--net", "sh", "-c", script, binary(t), file})
			p.cmd.Env = append(p.cmd.Env, strings.Fields(key)...)
			p.start()
			p.exits(0)
			warns := p.stderr.count(openCluster) == 1 && p.stderr.count(gossip.KeyEnv) > 0
			if got := strings.TrimSpace(p.stdout.all()); got != want || warns != (key == "") {
				t.Errorf("a user without the key has %s the crontab, and the log is:\n%s", got, p.stderr.all())
			}
		})
	}
}

func TestInputOfAJobIsInNoCommandLineOrEnvironment(t *testing.T) {
	t.Parallel()
	needRootForUsers(t)
	secret := "passphrase-of-" + label(t)
	file := writeFile(t, "crontab", "@reboot daemon echo got $(wc -c </dev/stdin) bytes; sleep 600%"+secret+strings.Repeat("x", 200_000-len(secret))+"\n", 0o600)
	p := start(t, "cron", "--id", "shop", "--system", "--file", file, "--cluster", patientAlone, "--log-level", "debug")
	p.stderr.next("job output", "got 200001 bytes")

	for _, pattern := range []string{"/proc/[0-9]*/cmdline", "/proc/[0-9]*/environ"} {
		paths, err := filepath.Glob(pattern)
		must(t, err)
		for _, path := range paths {
			if text, _ := os.ReadFile(path); strings.Contains(string(text), secret) { // the process may have ended
				t.Errorf("%s has the input", path)
			}
		}
	}
	if strings.Contains(p.stderr.all(), secret) {
		t.Error("the log has the input")
	}
}
