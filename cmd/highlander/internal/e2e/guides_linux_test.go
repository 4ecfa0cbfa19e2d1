package e2e

import (
	"debug/elf"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"highlander/internal/test/manual"
	"highlander/internal/test/suite"
)

// reader runs blocks of the manual in a directory of its own, with highlander in its PATH.
type reader struct {
	t            *testing.T
	dir, cluster string
	local        *strings.Replacer // puts the test's programs, ports and URL into a block
}

func newReader(t *testing.T, cluster string) *reader {
	t.Helper()
	suite.NeedCI(t)
	r := &reader{t: t, dir: t.TempDir(), cluster: cluster}
	addr := freeAddrs(t, 1)[0]
	r.local = strings.NewReplacer(
		"postgres://highlander@db.internal/highlander", "'"+cluster+"'",
		"/usr/bin/", "./", "/srv/shop/", "./", "/mnt/spool/outgoing", r.dir,
		"--http 4040", "--http "+addr, "--http :7980", "--http "+addr, "localhost:4040", addr,
		"localhost:8080/health", addr+"/healthz", // the node's own probe stands in for a healthy program
		"*/15 * * * *", "0 0 29 2 *", // no tick may interfere with a triggered run
	)
	return r
}

// newReaderOnPostgres returns a reader with a cluster of its own on the server of the guides.
func newReaderOnPostgres(t *testing.T) *reader {
	t.Helper()
	t.Parallel()
	return newReader(t, sharedServer(t, "postgres", startPostgres).other(t))
}

// prepare returns a shell that will run a script.
func (r *reader) prepare(script string) *process {
	p := newProcess(r.t, "bash", []string{"-euc", r.local.Replace(script)})
	p.cmd.Dir = r.dir
	p.cmd.Env = append(p.cmd.Env, clusterEnv+"="+r.cluster, "RELEASE=1", "LC_ALL=C",
		"PATH="+filepath.Dir(binary(r.t))+":"+os.Getenv("PATH"))
	return p
}

// start runs a block whose last line starts a node, and returns the node.
func (r *reader) start(block string) *process {
	r.t.Helper()
	lines := strings.Split(strings.TrimSpace(block), "\n")
	lines[len(lines)-1] = "exec " + lines[len(lines)-1]
	p := r.prepare(strings.Join(lines, "\n"))
	p.start()
	return p
}

// check repeats each command of a console block until it prints what the page shows.
func (r *reader) check(block string) {
	r.t.Helper()
	for _, step := range manual.Steps(r.local.Replace(block)) {
		eventually(r.t, func() error {
			p := r.start(step.Command)
			p.await(p.ended, "the command to end")
			return step.Check(p.stdout.all() + p.stderr.all())
		})
	}
}

// install writes a program of the guides, which says when it starts and which signal stops it.
func (r *reader) install(name string) {
	r.t.Helper()
	writeScript(r.t, filepath.Join(r.dir, name), `trap 'echo TERM; exit 0' TERM; trap 'echo QUIT; exit 0' QUIT
echo "`+name+` works"
while :; do sleep 0.1 & wait; done`)
}

func TestGuideToWorkers(t *testing.T) {
	r := newReaderOnPostgres(t)
	r.install("mailer")
	block := manual.Block(t, "guides/worker.md", "export HIGHLANDER_CLUSTER")
	first := r.start(block)
	first.stdout.next("mailer works")
	second := r.start(block)
	r.check(manual.Block(t, "guides/worker.md", "$ highlander status"))

	first.signal(syscall.SIGTERM)
	first.exits(0)
	second.stdout.next("mailer works")
	second.signal(syscall.SIGTERM)
	second.exits(0)

	// This mailer exits after its first batch, which "serve" would count as a failure.
	writeScript(t, filepath.Join(r.dir, "mailer"), `[ -e sent ] || exec touch sent
echo "second batch"; exec sleep 1000`)
	batches := r.start(manual.Block(t, "guides/worker.md", "highlander run --id mailer"))
	batches.stdout.next("second batch")
	batches.stderr.next("the child returned without an error")
}

// Each flag has tests of its own. This test shows that the guides' commands start and stop the worker.
func TestGuidesToTheFlagsOfAWorker(t *testing.T) {
	r := newReaderOnPostgres(t)
	r.install("mailer")
	for block, signal := range map[string]string{
		manual.Block(t, "guides/worker.md", "highlander serve --id mailer --shutdown"):            "QUIT",
		manual.Block(t, "guides/worker.md", "highlander serve --id mailer --health-url"):          "TERM",
		manual.Block(t, "guides/worker.md", "highlander serve --id mailer --only-if"):             "TERM",
		manual.Block(t, "guides/choosing-the-host.md", "# at the main site"):                      "TERM",
		manual.Block(t, "guides/choosing-the-host.md", "# at the other site"):                     "TERM",
		manual.Block(t, "guides/choosing-the-host.md", "highlander serve --id mailer --priority"): "TERM",
		manual.Block(t, "guides/choosing-the-host.md", "highlander serve --id mailer --revision"): "TERM",
	} {
		node := r.start(block)
		node.stdout.next("mailer works")
		node.signal(syscall.SIGTERM)
		node.stdout.next(signal)
		node.exits(0)
	}
}

func TestGuideToCrontabs(t *testing.T) {
	r := newReaderOnPostgres(t)
	writeScript(t, filepath.Join(r.dir, "report"), "true")
	r.install("sync")
	crontab := r.local.Replace(manual.Block(t, "guides/crontab.md", "CRON_TZ="))
	must(t, os.WriteFile(filepath.Join(r.dir, "shop.crontab"), []byte(crontab), 0o600))
	r.check(manual.Block(t, "guides/crontab.md", "$ highlander cron next"))

	block := manual.Block(t, "guides/crontab.md", "export HIGHLANDER_CLUSTER")
	holder := r.start(block)
	holder.stderr.next("job scheduled", "shop/sync")
	standby := r.start(manual.Block(t, "guides/crontab.md", "highlander cron --id shop"))
	standby.stderr.next("waiting for the lease")
	r.check(manual.Block(t, "guides/crontab.md", "$ highlander cron list"))

	effects := []string{"sync works", "TERM", "paused=true", "paused=false"}
	for i, line := range slices.Collect(strings.Lines(manual.Block(t, "guides/crontab.md", "highlander cron trigger"))) {
		r.start(line).exits(0)
		holder.stderr.next(effects[i])
	}

	awaitOutput(t, []string{"status", "--cluster", r.cluster}, 0, "last run failed", "| sync works")
	r.start(manual.Block(t, "guides/crontab.md", "highlander cron reset")).exits(0)

	// The holder's log stands in for the journal, and the tick is the one that "cron list" shows.
	list := command(t, "cron", "list", "shop/sync", "--cluster", r.cluster)
	tick := regexp.MustCompile(`(?m)^\s*(\S+T\d\d:\d\d).*interrupted`).FindStringSubmatch(list)
	if tick == nil {
		t.Fatalf("the list lacks the tick:\n%s", list)
	}
	journal := "cat " + writeFile(t, "journal", holder.stderr.all(), 0o600)
	search := strings.NewReplacer("sudo journalctl -u highlander-cron@shop", journal, "2026-12-28T05:15", tick[1])
	r.start(search.Replace(manual.Block(t, "guides/crontab.md", "sudo journalctl"))).stdout.nextEach("run started", "sync works")

	for _, node := range []*process{standby, holder} {
		node.signal(syscall.SIGTERM)
		node.exits(0)
	}
	crontab += manual.Block(t, "guides/crontab.md", "@reboot")
	must(t, os.WriteFile(filepath.Join(r.dir, "shop.crontab"), []byte(crontab), 0o600))
	restarted := r.start(block)
	restarted.stderr.next("id=shop/sync", "sync works")
	r.start("highlander cron stop shop/sync").exits(0)

	single := r.start(manual.Block(t, "guides/crontab.md", "highlander cron --id report"))
	single.stderr.next("job scheduled", "id=report", "zone=Europe/Berlin")
}

func TestGuideToSkippingARunningCommand(t *testing.T) {
	r := newReaderOnPostgres(t)
	r.install("backup")
	block := manual.Block(t, "guides/migration.md", "highlander run --id backup")
	r.start(block).stdout.next("backup works")
	r.start(block).exits(75)
}

func TestGuideToLeaderElection(t *testing.T) {
	_, err := exec.LookPath("curl")
	suite.Need(t, "curl", err)
	r := newReaderOnPostgres(t)
	r.start(manual.Block(t, "guides/leader-election.md", "export HIGHLANDER_CLUSTER"))
	r.check(manual.Block(t, "guides/leader-election.md", "$ curl"))
}

// containerSpec is the command line of an image or of a container definition.
type containerSpec struct{ EntryPoint, Command []string }

// commandLine returns what a container runtime would execute.
func (c containerSpec) commandLine() string {
	return strings.Join(slices.Concat(c.EntryPoint, c.Command), " ")
}

// checkOtherCommand overrides the command of a container, as a release command or "compose run" does.
// That command must run at once and end, while another container holds the worker's id.
func (r *reader) checkOtherCommand(c containerSpec) {
	r.t.Helper()
	writeScript(r.t, filepath.Join(r.dir, "migrate"), "echo migrated")
	c.Command = []string{"./migrate"}
	other := r.start(c.commandLine() + " 2>&1")
	if line := other.stdout.next(); !strings.Contains(line, "migrated") {
		r.t.Fatalf("%q does not run the migration directly: %s", c.commandLine(), line)
	}
	other.exits(0)
}

// The test does not build an image. It checks that the binary is static, and that the Dockerfile's command runs
// the worker only if the container is given a cluster URL.
func TestGuideToImages(t *testing.T) {
	r := newReaderOnPostgres(t)
	r.install("worker")
	program := filepath.Join(r.dir, "highlander")
	build := strings.Replace(manual.Block(t, "guides/docker.md", "CGO_ENABLED=0"), "-o highlander", "-buildvcs=false -o "+program, 1)
	cmd := exec.CommandContext(t.Context(), "sh", "-c", build)
	cmd.Dir = manual.Root(t)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s%v\n%s", build, err, out)
	}

	file, err := elf.Open(program)
	must(t, err)
	defer func() { must(t, file.Close()) }()
	if file.Section(".interp") != nil {
		t.Error("the binary is linked dynamically")
	}

	var image containerSpec
	for line := range strings.Lines(manual.Block(t, "guides/docker.md", "COPY highlander")) {
		switch instruction, value, _ := strings.Cut(line, " "); instruction {
		case "ENTRYPOINT":
			must(t, json.Unmarshal([]byte(value), &image.EntryPoint))
		case "CMD":
			must(t, json.Unmarshal([]byte(value), &image.Command))
		}
	}
	withoutURL := r.start("env -u " + clusterEnv + " ./" + image.commandLine())
	withoutURL.stderr.next(clusterEnv + " is not set")
	withoutURL.exits(2)

	r.start("./" + image.commandLine()).stdout.next("worker works")
	r.checkOtherCommand(image)
}

func TestGuideToECS(t *testing.T) {
	r := newReaderOnPostgres(t)
	r.install("worker")
	addr := freeAddrs(t, 1)[0]
	ownAddr := strings.NewReplacer("127.0.0.1/7980", strings.Replace(addr, ":", "/", 1), "7980", addr)
	var task struct {
		containerSpec
		HealthCheck struct{ Command []string }
	}
	definition := ownAddr.Replace(manual.Block(t, "guides/kubernetes.md", "{"))
	must(t, json.Unmarshal([]byte(definition), &task))
	healthCheck := func() error {
		args := task.HealthCheck.Command[1:] // after "CMD"
		return exec.CommandContext(t.Context(), args[0], args[1:]...).Run()
	}

	if healthCheck() == nil {
		t.Error("the health check passes without a node")
	}
	holder := r.start("highlander serve --id worker -- ./worker")
	holder.stdout.next("worker works")
	r.checkOtherCommand(task.containerSpec)
	standby := r.start(task.commandLine())
	eventually(t, healthCheck)

	holder.signal(syscall.SIGTERM)
	standby.stdout.next("worker works")
	must(t, healthCheck())
}
