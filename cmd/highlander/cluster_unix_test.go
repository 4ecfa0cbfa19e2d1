//go:build unix

package main

import (
	"encoding/hex"
	"fmt"
	"log/slog"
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

// selectingURLs returns URLs in which NAME selects the cluster. None is connected to.
func selectingURLs(t *testing.T) []string {
	addr, kubeconfig := busyAddr(t), kubeconfigFor(t, busyAddr(t), "")
	return []string{
		"gossip://" + addr + "?label=NAME", "gossip://" + addr + "?join=NAME",
		"redis://" + addr + "?prefix=NAME", "redis+sentinel://" + addr + "/NAME",
		"etcd://" + addr + "/NAME", "etcd://" + addr + "?prefix=NAME",
		"nats://" + addr + "/NAME",
		"postgres://" + addr + "/NAME", "postgres://" + addr + "/db?schema=NAME",
		"mysql://" + addr + "/NAME", "mysql://" + addr + "/db?table=NAME", "app@tcp(" + addr + ")/NAME",
		"kubernetes://ns?kubeconfig=" + kubeconfig + "&prefix=NAME",
	}
}

// acceptedURL returns the URL that the command would use, or its error.
func acceptedURL(url string) (string, error) {
	c, err := newCluster("--cluster", url, quietLog)
	if err != nil {
		return "", err
	}
	c.Close()
	return c.URL(), nil
}

func TestSlipsAreRefusedOnEveryScheme(t *testing.T) {
	t.Parallel()
	for _, form := range selectingURLs(t) {
		slips := map[string]string{
			"jobs;ttl=62s": "ttl=", "jobs,ttl=62s": "ttl=", "$APP": "not expanded", "jobs-${ENV}": "not expanded", `"jobs"`: "quote",
			"jobs&amp;ttl=62s": "ttl=", "jobs&ttl=62s": "ttl=", "jo\u200bbs": "invisible",
		}
		if strings.Contains(form, "?") {
			delete(slips, "jobs&ttl=62s")
			slips["jobs?ttl=62s"], slips["jobs&amp;ttl=62s"], slips[""] = "ttl=", "&amp;", "no value"
		}
		for name, cause := range slips {
			url := strings.Replace(form, "NAME", name, 1)
			if _, err := acceptedURL(url); err == nil || !strings.Contains(err.Error(), "exit code 2") || !strings.Contains(err.Error(), cause) {
				t.Errorf("%s: %v, want %s", url, err, cause)
			}
		}
	}
}

// Each would lose its last parameter, or select another database.
func TestSlipsAmongTheParametersOfDriversAreRefused(t *testing.T) {
	t.Parallel()
	host, port, _ := strings.Cut(busyAddr(t), ":")
	for _, form := range []string{
		"redis://ADDR?client_name=app?prefix=jobs", "redis://ADDR?db=", "etcd://ADDR/apps//jobs",
		"postgres://ADDR/db?application_name=app;schema=jobs", "postgres://ADDR/db?password=s3cret?schema=jobs",
		"postgres://ADDR/db?schema=jobs # production", "mysql://ADDR/db?encoding=utf8?table=jobs",
		"KEYWORDS password= schema=jobs", "KEYWORDS schema=$APP", "KEYWORDS user=app;pwd=s3cret", "KEYWORDS ttl=5s,password=s3cret",
	} {
		url := strings.NewReplacer("ADDR", host+":"+port, "KEYWORDS", "host="+host+" port="+port).Replace(form)
		if _, err := acceptedURL(url); err == nil || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: %v", url, err)
		}
	}
}

func TestURLsMayBeQuotedAndInUpperCase(t *testing.T) {
	t.Parallel()
	for _, form := range selectingURLs(t) {
		clean := strings.Replace(form, "NAME", "jobs", 1)
		typed := clean
		if scheme, rest, ok := strings.Cut(clean, "://"); ok {
			typed = strings.ToUpper(scheme) + "://" + rest
		}
		if got, err := acceptedURL("\ufeff\"" + typed + "\"\r\n"); got != clean || err != nil {
			t.Errorf("%s is read as %q, %v", typed, got, err)
		}
	}
}

// startInShell starts a shell script in which $0 is highlander.
func startInShell(t *testing.T, script string, args ...string) *process {
	t.Helper()
	p := prepare(t, roleHighlander)
	shell := exec.Command("sh", append([]string{"-c", script, os.Args[0]}, args...)...)
	shell.Env, p.cmd = p.cmd.Env, shell
	p.start()
	return p
}

func TestVariableThatLooksLikeACutURLIsOnlyAWarning(t *testing.T) {
	t.Setenv(clusterEnv, "")
	must(t, os.Unsetenv(clusterEnv))
	t.Setenv("schema", "jobs")
	var log strings.Builder
	if _, err := clusterOf(newRunCommand(), slog.New(slog.NewTextHandler(&log, nil))); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(log.String(), "level=WARN") || !strings.Contains(log.String(), "variable=schema") {
		t.Errorf("the log has %q", log.String())
	}
}

func TestURLThatTheShellHasCutIsRefused(t *testing.T) {
	t.Parallel()
	url := "postgres://" + busyAddr(t) + "/db?ttl=62s&schema=jobs"
	p := startInShell(t, `"$0" run --id x --cluster `+url+` -- true; wait $!`)
	p.exits(cli.ExitUsage)
	p.stderr.next("'&'", "put the whole URL in quotes")
}

func TestKeyFromTheEnvironmentIsUsedAndNotPassedOn(t *testing.T) {
	t.Parallel()
	key := hex.EncodeToString([]byte(strings.Repeat("k", 32)))
	urls := clusterURLs(t, 2)
	holder := prepare(t, roleHighlander, "run", "--id", "x", "--log-level", "debug", "--cluster", urls[0], "--", "sh", "-c", "env; echo printed; exec sleep 600")
	holder.cmd.Env = append(holder.cmd.Env, gossip.KeyEnv+"="+key)
	holder.start()
	holder.stdout.next("printed")

	other := start(t, "run", "--id", "x", "--cluster", urls[1]+"&key-file="+writeFile(t, "key", key, 0o644), "--", "true")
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
