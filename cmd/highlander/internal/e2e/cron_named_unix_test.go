//go:build unix

package e2e

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"highlander"
	"highlander/internal/test/suite"
)

// cronD returns a file as in /etc/cron.d. Both of its lines append their ticks to a file, and log
// the version that they are of.
func cronD(t *testing.T, ticks, version string) string {
	t.Helper()
	me, err := user.Current()
	must(t, err)
	return fmt.Sprintf(`SHELL=/bin/sh
TICKS=%s
@every 1s %[2]s echo "same $HIGHLANDER_TICK" >> "$TICKS"
@every 1s %[2]s echo "edited $HIGHLANDER_TICK" >> "$TICKS"; echo version %s
`, ticks, me.Username, version)
}

func TestNamedCrontabThroughAnEditARollbackAndAKill(t *testing.T) {
	suite.Quick(t)
	onEachDeployment(t, func(t *testing.T, d *deployment) {
		ticks := filepath.Join(t.TempDir(), "ticks")
		deploy := func(host, version string) *process {
			p := d.startCron(host, "--id", "shop", "--system", "--file", writeFile(t, "shop", cronD(t, ticks, version), 0o600))
			p.stderr.next("waiting for the lease")
			return p
		}
		awaitHolder := func(host string, withStandby bool) {
			d.await(host, "the crontab on "+host, func(ids []highlander.IDStatus) bool {
				return len(ids) == 3 && heldBy(host, ids) == 3 && (ids[0].Holder.Next != "") == withStandby
			})
		}

		a := deploy("a", "one")
		a.stderr.next("job output", "version one")
		b := deploy("b", "two")
		awaitHolder("a", true)
		if text := command(t, "status", "--cluster", d.url("a")); strings.Contains(text, "no standby") {
			t.Errorf("the standby of the crontab does not count for its jobs:\n%s", text)
		}

		a.signal(syscall.SIGTERM)
		a.exits(0)
		b.stderr.next("job output", "version two")
		c := deploy("c", "one")
		awaitHolder("b", true)

		b.signal(os.Kill)
		b.exits(-1)
		c.stderr.next("job output", "version one")
		awaitHolder("c", false)
		c.signal(syscall.SIGTERM)
		c.exits(0)

		if d.server != nil {
			command(t, "forget", "shop", "--cluster", d.url("c"))
			d.await("c", "the crontab to be forgotten", func(ids []highlander.IDStatus) bool { return len(ids) == 0 })
		}

		data, err := os.ReadFile(ticks)
		must(t, err)
		started := slices.Sorted(strings.Lines(string(data)))
		if len(slices.Compact(slices.Clone(started))) != len(started) {
			t.Errorf("a tick has started twice:\n%s", data)
		}
	})
}

// configMap is a directory as Kubernetes mounts one: the file is a link through the link ..data.
type configMap struct {
	t        *testing.T
	dir      string
	versions int
}

func (m *configMap) file() string { return filepath.Join(m.dir, "crontab") }

func (m *configMap) set(text string) {
	m.t.Helper()
	m.versions++
	version := fmt.Sprint("..", m.versions)
	must(m.t, os.Mkdir(filepath.Join(m.dir, version), 0o700))
	must(m.t, os.WriteFile(filepath.Join(m.dir, version, "crontab"), []byte(text), 0o600))
	must(m.t, os.Symlink(version, filepath.Join(m.dir, "..new")))
	must(m.t, os.Rename(filepath.Join(m.dir, "..new"), filepath.Join(m.dir, "..data")))
	if m.versions == 1 {
		must(m.t, os.Symlink(filepath.Join("..data", "crontab"), m.file()))
	}
}

func TestNamedCrontabFollowsItsFile(t *testing.T) {
	t.Parallel()
	m := &configMap{t: t, dir: t.TempDir()}
	m.set("# @every 1s echo one\n")
	url := deployEmbedded(t).url("a")
	p := start(t, "cron", "--id", "shop", "--file", m.file(), "--cluster", url, "--http", "127.0.0.1:0")
	_, page, _ := strings.Cut(p.stderr.next("serving the page"), "url=")
	p.stderr.has("it has no job")

	m.set("# id: a\n@every 1s echo one\n")
	p.stderr.next("job output", "id=shop/a", "line=one")

	m.set("61 * * * * echo bad\n# id: a\n@every 1s echo two\n")
	p.stderr.next("the old one is still running", "line 1: minute")
	p.stderr.next("job output", "line=one")
	awaitPage(t, page+"metrics", "highlander_cron_reload_failed 1")

	m.set("# id: b\n@every 1s echo three\n")
	p.stderr.has("job output", "id=shop/b", "line=three")
	p.stderr.has("is retired", "job=shop/a")
	awaitPage(t, page+"metrics", "highlander_cron_reload_failed 0")
	awaitOutput(t, []string{"cron", "list", "shop", "--cluster", url}, 0, "JOB (1)", "shop/b")

	if _, _, said := execute(t, "move", "shop/b", "--cluster", url); !strings.Contains(said, `move "shop" instead`) {
		t.Errorf("moving a job says %q", said)
	}
}

func TestUnnamedCrontabIsReloadedOnlyAtTheSignal(t *testing.T) {
	t.Parallel()
	m := &configMap{t: t, dir: t.TempDir()}
	m.set("# id: a\n@every 1s echo one\n")
	p := start(t, "cron", "--file", m.file(), "--cluster", patientAlone)
	p.stderr.next("job output", "line=one")

	m.set("# id: a\n@every 1s echo two\n")
	p.stderr.next("the crontab has changed", "SIGUSR2")
	p.stderr.next("job output", "line=one")
	p.signal(syscall.SIGUSR2)
	p.stderr.next("job output", "line=two")
}

func TestRefusedReloadKeepsTheOldJobs(t *testing.T) {
	t.Parallel()
	d, m := deployEmbedded(t), &configMap{t: t, dir: t.TempDir()}
	m.set("# id: a\n@every 1s echo one\n")
	p := d.startCron("a", "--file", m.file())
	p.stderr.next("job output", "line=one")

	m.set("@every 1s echo two\n")
	p.signal(syscall.SIGUSR2)
	p.stderr.next("the old one is still running", "# id: echo-")
	d.awaitProblemLine("a", "a: bad crontab")
	p.stderr.next("job output", "line=one")
}

func TestCrontabFromAPipeIsNotReadAgain(t *testing.T) {
	t.Parallel()
	p := prepare(t, "cron", "--id", "shop", "--file", "/dev/stdin", "--cluster", patientAlone)
	p.cmd.Stdin = strings.NewReader("@every 1s echo one\n")
	p.start()
	p.stderr.next("the crontab has a job", "id=shop/echo-", "line=1")
	p.stderr.next("job output")
	p.signal(syscall.SIGUSR2)
	p.stderr.next("the old one is still running", "not a regular file")
	p.stderr.next("job output")
}

func TestLinesOverlapGoOnInTheBackgroundAndAreStopped(t *testing.T) {
	t.Parallel()
	file := writeFile(t, "crontab", `# id: slow
# highlander: --overlap
@every 1s sleep 1000
# id: daemon
@reboot (sleep 0.5; echo still here; sleep 1000) &
# id: json
# highlander: --raw-output
@reboot echo '{"level":"info"}'
`, 0o600)
	url := deployEmbedded(t).url("a")
	p := start(t, "cron", "--id", "shop", "--file", file, "--cluster", url, "--drain", "0s")
	if line := p.stdout.next("level"); line != `{"level":"info"}` {
		t.Errorf("the raw output is %q", line)
	}
	p.stderr.has("job output", "still here")
	p.stderr.has("run succeeded", "id=shop/daemon", "background=running")
	p.stderr.next("run started", "id=shop/slow")
	p.stderr.next("run started", "id=shop/slow")

	for _, id := range []string{"shop/slow", "shop/daemon"} {
		command(t, "cron", "stop", id, "--cluster", url)
	}
	p.stderr.has("run did not succeed", "id=shop/slow", "stopped by an operator")
	p.stderr.has("background processes of a run were stopped", "id=shop/daemon")
	p.signal(syscall.SIGTERM)
	p.exits(0)
}
