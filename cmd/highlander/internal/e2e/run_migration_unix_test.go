//go:build unix

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"highlander"
	"highlander/internal/test/manual"
)

// migrationScript waits for the file "result", and exits with the code in it. Like some migration
// tools, it exits with 0 when it is stopped.
const migrationScript = `#!/bin/sh
mkdir lock || { echo overlap >>journal; exit 99; }
trap 'rmdir lock; exit 0' TERM
echo migrating
until [ -s result ]; do sleep 0.05; done
sleep 0.1
echo "migration-$(cat result)" >>journal
rmdir lock
exit "$(cat result)"
`

// migration is a directory in which replicas run the recipe of docs/guides/migration.md.
type migration struct {
	t        *testing.T
	dir, url string
}

func newMigration(t *testing.T) *migration {
	t.Helper()
	t.Parallel()
	m := &migration{t: t, dir: t.TempDir(), url: sharedServer(t, "etcd", startEtcd).other(t)}
	m.write("entrypoint", manual.Block(t, "guides/migration.md", "#!/bin/sh\ntrap"))
	m.write("migrate", migrationScript)
	m.write("app", "#!/bin/sh\necho app >>journal\n")
	m.write("journal", "")

	must(t, os.Symlink(binary(t), filepath.Join(m.dir, "highlander")))
	return m
}

func (m *migration) write(name, text string) {
	m.t.Helper()
	syscall.ForkLock.RLock() // a script cannot be run while a forked process has it open for writing
	defer syscall.ForkLock.RUnlock()
	must(m.t, os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o700))
}

// start starts three replicas, of which the first migrates and the others wait.
func (m *migration) start(args ...string) (replicas []*process) {
	m.t.Helper()
	for i := range 3 {
		p := prepare(m.t)
		env := append(p.cmd.Env, "PATH="+m.dir+":"+os.Getenv("PATH"), clusterEnv+"="+m.url)
		p.cmd = exec.Command(filepath.Join(m.dir, args[0]), args[1:]...)
		p.cmd.Dir, p.cmd.Env = m.dir, env
		p.start()
		m.t.Cleanup(func() { _ = p.cmd.Process.Signal(syscall.SIGTERM) })

		if i == 0 {
			p.stdout.next("migrating")
		} else {
			p.stderr.next("another node holds the id")
		}
		replicas = append(replicas, p)
	}
	return replicas
}

func (m *migration) journal() string {
	m.t.Helper()
	text, err := os.ReadFile(filepath.Join(m.dir, "journal"))
	must(m.t, err)
	return strings.Join(strings.Fields(string(text)), " ")
}

func (m *migration) shows(state highlander.IDState, reason highlander.Reason) {
	m.t.Helper()
	status := start(m.t, "status", "--json", "--cluster", m.url)
	status.exits(0)
	if ids := viewIn(m.t, status).IDs; len(ids) != 1 || ids[0].State != state || ids[0].History[0].Reason != reason {
		m.t.Errorf("the id is not %s and %s: %s", state, reason, status.stdout.all())
	}
}

func TestMigrationPrecedesEveryApp(t *testing.T) {
	m := newMigration(t)
	replicas := m.start("entrypoint")
	m.write("result", "0")
	for _, p := range replicas {
		p.exits(0)
	}

	journal := m.journal()
	if !strings.HasPrefix(journal, "migration-0") || strings.Count(journal, "migration-0") != 3 || strings.Count(journal, "app") != 3 {
		t.Errorf("the journal is %q", journal)
	}
	m.shows(highlander.IDFinished, highlander.ReasonFinished)
}

func TestMigrationThatFailsStartsNoApp(t *testing.T) {
	m := newMigration(t)
	replicas := m.start("entrypoint")
	m.write("result", "3")
	for _, p := range replicas {
		p.exits(3)
	}

	if journal := m.journal(); journal != "migration-3 migration-3 migration-3" {
		t.Errorf("the journal is %q", journal)
	}
	m.shows(highlander.IDVacant, highlander.ReasonFailed)
}

func TestMigrationThatIsStoppedStartsNoApp(t *testing.T) {
	t.Parallel()
	_, command, _ := strings.Cut(manual.Block(t, "guides/migration.md", "initContainers:"), "command: [")
	command = strings.NewReplacer(`--cluster, "kubernetes://", `, "", `"`, "", ",", "", "]", "").Replace(command)

	for name, args := range map[string][]string{"script": {"entrypoint"}, "init container": strings.Fields(command)} {
		t.Run(name, func(t *testing.T) {
			m := newMigration(t)
			replicas := m.start(args...)
			for _, i := range []int{2, 1, 0} { // those that wait, then the one that migrates
				replicas[i].signal(syscall.SIGTERM)
				replicas[i].exits(143)
			}

			if journal := m.journal(); journal != "" {
				t.Errorf("the journal is %q", journal)
			}
			m.shows(highlander.IDVacant, highlander.ReasonStopped)
		})
	}
}

func TestStopIsASuccessOnlyWhereItIsTheNormalEnd(t *testing.T) {
	t.Parallel()
	for subcommand, want := range map[string]int{
		"run":                    143,
		"run --restart no":       143,
		"run --stop-exit-code 0": 0,
		"run --restart always":   0,
		"run --when-done hold":   0,
		"serve":                  0,
	} {
		t.Run(subcommand, func(t *testing.T) {
			t.Parallel()
			startOn := func(url string) *process {
				return start(t, append(words(subcommand), "--id", "x", "--cluster", url, "--", "sh", "-c", "trap 'exit 0' TERM; echo started; sleep 600 & wait")...)
			}
			first, second := patientPair(t)
			holder := startOn(first)
			holder.stdout.next("started")
			standby := startOn(second)
			standby.stderr.next("another node holds the id")
			for _, p := range []*process{standby, holder} {
				p.signal(syscall.SIGTERM)
				p.exits(want)
			}
			if standby.stdout.all() != "" {
				t.Error("the standby has run the command")
			}
		})
	}
}
