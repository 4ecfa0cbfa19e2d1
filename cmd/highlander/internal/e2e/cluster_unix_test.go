//go:build unix

package e2e

import (
	"encoding/hex"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"highlander/cmd/highlander/internal/cli"
	"highlander/gossip"
	"highlander/internal/test/suite"
)

func kubeconfigFor(t *testing.T, addr, ca string) string {
	t.Helper()
	return writeFile(t, "kubeconfig", fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: here, contexts: [{name: here, context: {cluster: here}}],
		clusters: [{name: here, cluster: {server: "https://%s", certificate-authority: %q}}]}`, addr, ca), 0o600)
}

// startInShell starts a shell script in which $0 is highlander.
func startInShell(t *testing.T, script string, args ...string) *process {
	t.Helper()
	p := prepare(t)
	shell := exec.Command("sh", append([]string{"-c", script, binary(t)}, args...)...)
	shell.Env, p.cmd = p.cmd.Env, shell
	p.start()
	return p
}

func TestURLThatTheShellHasCutIsRefused(t *testing.T) {
	t.Parallel()
	url := "postgres://" + busyAddr(t) + "/db?ttl=62s&schema=jobs"
	p := startInShell(t, `"$0" run --id x --cluster `+url+` -- true; wait $!`)
	p.exits(cli.ExitUsage)
	p.stderr.next("the command is missing")
}

func TestKeyFromTheEnvironmentIsUsedAndNotPassedOn(t *testing.T) {
	t.Parallel()
	key := hex.EncodeToString([]byte(strings.Repeat("k", 32)))
	first, second := patientPair(t)
	holder := prepare(t, "run", "--id", "x", "--log-level", "debug", "--cluster", first, "--", "sh", "-c", "env; echo printed; exec sleep 600")
	holder.cmd.Env = append(holder.cmd.Env, gossip.KeyEnv+"="+key)
	holder.start()
	holder.stdout.next("printed")

	other := start(t, "run", "--id", "x", "--cluster", second+"&key-file="+writeFile(t, "key", key, 0o644), "--", "true")
	other.stderr.next("another node holds the id")
	if strings.Contains(holder.stdout.all()+holder.stderr.all(), key) {
		t.Error("the command has the key, or the log shows it")
	}
}

func TestHugeAndEndlessFilesAreRefusedUnderAMemoryCap(t *testing.T) {
	t.Parallel()
	huge, fifo := writeFile(t, "huge", "", 0o600), filepath.Join(t.TempDir(), "fifo")
	must(t, os.Truncate(huge, 1<<30))
	must(t, syscall.Mkfifo(fifo, 0o600))
	script := `exec "$0" status --cluster "$1"`
	if runtime.GOOS == "linux" && !suite.Race { // the race detector needs more
		script = "ulimit -d 262144 && " + script
	}

	addr, small := busyAddr(t), writeFile(t, "small", "", 0o600)
	for file, cause := range map[string]string{huge: "it has 1073741824 bytes; at most", fifo: "not a regular file", "/dev/zero": "not a regular file"} {
		for _, form := range []string{
			"gossip://ADDR?key-file=FILE",
			"rediss://ADDR?ca-file=FILE", "rediss://ADDR?cert-file=FILE&key-file=" + small,
			"nats://ADDR?creds-file=FILE", "nats://ADDR?ca-file=FILE",
			"etcd://ADDR?user=u&password-file=FILE", "etcd://ADDR?key-file=FILE&cert-file=" + small,
			"mysql://ADDR/db?password-file=FILE", "mysql://ADDR/db?ca-file=FILE",
			"postgres://ADDR/db?sslrootcert=FILE", "postgres://ADDR/db?sslcert=FILE", "postgres://ADDR/db?sslkey=FILE", "postgres://ADDR/db?passfile=FILE",
			"kubernetes://ns?kubeconfig=FILE", "kubernetes://ns?kubeconfig=" + kubeconfigFor(t, addr, file),
		} {
			if file == "/dev/zero" && !strings.HasPrefix(form, "rediss") && !strings.Contains(form, "passfile") {
				continue // it takes the same path as a FIFO
			}
			url := strings.NewReplacer("ADDR", addr, "FILE", file).Replace(form)
			p := startInShell(t, script, url)
			p.exits(cli.ExitUsage)
			if got := p.stderr.all(); strings.Count(got, "\n") != 1 || !strings.Contains(got, file) || !strings.Contains(got, cause) {
				t.Errorf("%s: %.300s", url, got)
			}
		}
	}
}
