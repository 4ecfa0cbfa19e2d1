//go:build unix

package e2e

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
	"highlander/cron"
	"highlander/internal/hooks"
	"highlander/internal/test/suite"
)

const stateCrontab = `
# id: failing
0 0 29 2 * echo no rows; exit 3

# id: ticking
@every 1s true
`

// inUnit starts highlander as a systemd unit with StateDirectory= does.
func inUnit(t *testing.T, dir string, args ...string) *process {
	t.Helper()
	p := prepare(t, args...)
	p.cmd.Env = append(p.cmd.Env, stateEnv+"="+dir)
	p.start()
	return p
}

func TestCrontabForgetsNothingWhenItsOnlyNodeIsKilled(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	d, dir := deployEmbedded(t), t.TempDir()
	url, file := d.url("a"), writeFile(t, "crontab", stateCrontab, 0o600)
	startNode := func() *process { return inUnit(t, dir, "cron", "--cluster", url, "--id", "shop", "--file", file) }
	await := func(id, what string, condition func(cron.Status) bool) (status highlander.IDStatus, job cron.Status) {
		t.Helper()
		d.await("a", what, func(ids []highlander.IDStatus) bool {
			i := slices.IndexFunc(ids, func(s highlander.IDStatus) bool { return s.ID == id && s.Holder.Node != "" })
			if i < 0 {
				return false
			}
			var err error
			status = ids[i]
			job, err = cron.DecodeStatus(status.Checkpoint)
			return err == nil && condition(job)
		})
		return status, job
	}

	first := startNode()
	await("shop/failing", "the job", anyJob)
	command(t, "cron", "trigger", "shop/failing", "--cluster", url)
	await("shop/failing", "the failure", func(job cron.Status) bool { return job.Counts.Failed == 1 })
	d.awaitStatus("a", 1, "  | no rows\n") // the id's failure is recorded after the job's result
	before, _ := await("shop/ticking", "a tick", func(job cron.Status) bool { return job.Counts.Succeeded > 0 })

	// It has the environment of the node, and must not take its folder.
	pause := inUnit(t, dir, "cron", "pause", "shop/failing", "--cluster", url)
	pause.exits(0)
	first.signal(os.Kill)
	first.exits(-1)
	if said := pause.stderr.all(); said != "" || first.stderr.count("no lasting state folder") > 0 {
		t.Errorf("pause says %q, or the node warns of a missing folder", said)
	}

	time.Sleep(2100 * time.Millisecond) // two ticks pass
	startNode()
	after, _ := await("shop/ticking", "a missed tick", func(job cron.Status) bool { return job.Counts.Missed > 0 })
	if h := after.History; len(h) != 1 || h[0].Node != before.Holder.Node || h[0].Reason != highlander.ReasonDied || after.Holder.Token <= before.Holder.Token {
		t.Errorf("the job was %+v, and is %+v", before, after)
	}
	status, job := await("shop/failing", "the paused job", anyJob)
	if !job.Paused || job.Counts.Failed != 1 || status.Failure == nil || !strings.Contains(status.Failure.Output, "no rows") {
		t.Errorf("the job is %+v, and its failure %+v", job, status.Failure)
	}

	// The folder is in use. That is an error if the URL names the folder. Otherwise the node runs anyway, and
	// waits for the folder to become free.
	named := start(t, "run", "--id", "shop", "--cluster", alone+"?state="+filepath.Join(dir, "highlander-shop"), "--", "true")
	named.exits(cli.ExitFailure)
	named.stderr.has("a running process uses it")
	unnamed := inUnit(t, dir, "run", "--id", "shop", "--cluster", alone, "--", "true")
	unnamed.exits(0)
	unnamed.stderr.has("another process uses the state folder")
}

func TestPauseSurvivesARestartByDefault(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	t.Run("in the temporary directory", func(t *testing.T) { pauseAndRestart(t, t.TempDir()) })
	t.Run("in memory, with a warning", func(t *testing.T) {
		home, err := os.MkdirTemp("/dev/shm", "highlander-test-")
		suite.Need(t, "shm", err)
		t.Cleanup(func() { _ = os.RemoveAll(home) })
		if said := pauseAndRestart(t, home); !strings.Contains(said, "forgets the pause") {
			t.Errorf("cron pause says %q", said)
		}
	})
}

// pauseAndRestart returns what "cron pause" has written to standard error.
func pauseAndRestart(t *testing.T, home string) string {
	t.Parallel()
	d := deployEmbedded(t)
	startNode := func() *process {
		p := prepare(t, "cron", "--cluster", d.url("a"), "--id", "report", "--schedule", "0 0 29 2 *", "--", "true")
		p.cmd.Env = append(p.cmd.Env, "XDG_STATE_HOME=", "HOME="+home)
		p.start()
		return p
	}

	first := startNode()
	d.awaitJobs("a", 1, "the job", anyJob)
	_, _, said := execute(t, "cron", "pause", "report", "--cluster", d.url("a"))
	first.signal(os.Kill)
	first.exits(-1)

	startNode().stderr.has("job is paused")
	awaitOutput(t, []string{"status", "--cluster", d.url("a")}, 0, "report: paused")
	info, err := os.Stat(filepath.Join(home, ".local", "state", "highlander"))
	must(t, err)
	if info.Mode().Perm() != 0o700 {
		t.Errorf("the folder has the mode %v", info.Mode())
	}
	return said
}

func TestOutdatedDefaultFolderRepeatsNoTick(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	d, home, ticks := deployEmbedded(t), t.TempDir(), filepath.Join(t.TempDir(), "ticks")
	for i, home := range []string{home, t.TempDir(), home} {
		p := prepare(t, "cron", "--cluster", d.url("a"), "--id", "report", "--schedule", "@every 4s", "--", "sh", "-c", "echo $HIGHLANDER_TICK >>"+ticks)
		p.cmd.Env = append(p.cmd.Env, "XDG_STATE_HOME=", "HOME="+home)
		p.start()
		if i == 2 {
			p.stderr.next("tick missed", "it may have run elsewhere")
		}
		p.stderr.next("run succeeded")
		p.signal(syscall.SIGTERM)
		p.exits(0)
	}

	text, err := os.ReadFile(ticks)
	must(t, err)
	if all := strings.Fields(string(text)); len(slices.Compact(slices.Clone(all))) != len(all) {
		t.Errorf("a tick has run twice: %q", all)
	}
}

// Otherwise the last node of a rolling deploy would drop the ticks that were queued before the deploy.
func TestNodesPassOnSinceWhenTheClusterIsUp(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	d := deployEmbedded(t)
	var first time.Time
	var previous *process
	for _, host := range []string{"a", "b", "c"} {
		p := prepare(t, "cron", "--cluster", d.url(host), "--id", "report", "--schedule", "0 0 29 2 *", "--", "true")
		p.cmd.Env = append(p.cmd.Env, "XDG_STATE_HOME="+t.TempDir())
		p.start()
		var upSince time.Time
		d.await(host, "the hint of "+host, func([]highlander.IDStatus) bool {
			report, _ := d.inspect(host) // it is empty after an error
			for _, m := range report.Members {
				if strings.HasPrefix(m.Node, host+"#") {
					if hint := hooks.ParseHint(m.Hint); hint.Work.Kind != "" {
						upSince = hint.UpSince
					}
				}
			}
			return !upSince.IsZero()
		})
		if first = cmp.Or(first, upSince); !upSince.Equal(first) {
			t.Errorf("for %s, the cluster is up since %v, want %v", host, upSince, first)
		}
		if previous != nil {
			previous.signal(syscall.SIGTERM)
			previous.exits(0)
		}
		previous = p
	}
}

func TestHangingFolderStopsTheJobsOnlyIfItWasNamed(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	for name, isNamed := range map[string]bool{"default": false, "named": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, dir := deployEmbedded(t), t.TempDir()
			url, records := d.url("a"), dir+"/highlander/*/*/records/report-*.json"
			if isNamed {
				url, records = url+"&state="+dir, dir+"/records/report-*.json"
			}
			p := prepare(t, "cron", "--cluster", url, "--id", "report", "--schedule", "@every 1s", "--", "true")
			p.cmd.Env = append(p.cmd.Env, "XDG_STATE_HOME="+dir)
			p.start()

			// The next write of the record opens a pipe that nobody reads.
			d.await("a", "a record on the disk", func([]highlander.IDStatus) bool {
				files, _ := filepath.Glob(records)
				onHost, _ := filepath.Glob(strings.Replace(records, "/*/", "/*/*/", 1))
				files = append(files, onHost...)
				return len(files) > 0 && syscall.Mkfifo(files[0]+".tmp", 0o600) == nil
			})
			if isNamed {
				d.awaitStatus("a", 1, "report: stuck, on a: its state folder does not answer")
				return
			}
			d.awaitStatus("a", 0, "a: bad state folder", "does not answer")
			before := d.awaitJobs("a", 1, "the job", anyJob)[0].Counts.Succeeded
			d.awaitJobs("a", 1, "another run", func(s cron.Status) bool { return s.Counts.Succeeded > before })
		})
	}
}

func TestCrontabReplacesASingleJobWithItsID(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	d, home := deployEmbedded(t), t.TempDir()
	for _, args := range [][]string{{"--schedule", "@every 1s", "--", "true"}, {"--file", writeFile(t, "crontab", "@every 1s true\n", 0o600)}} {
		p := prepare(t, append([]string{"cron", "--cluster", d.url("a"), "--id", "shop"}, args...)...)
		p.cmd.Env = append(p.cmd.Env, "XDG_STATE_HOME=", "HOME="+home)
		p.start()
		p.stderr.next("run succeeded")
		p.signal(syscall.SIGTERM)
		p.exits(0)
	}
}

func TestCronSaysThatARestartForgetsWithoutAFolder(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	d := deployEmbedded(t)
	node := d.startCron("a", "--id", "report", "--schedule", "0 0 29 2 *", "--", "true")
	node.stderr.next("level=WARN", "a restart of all nodes forgets", "state=DIR")
	d.awaitJobs("a", 1, "the job", anyJob)

	// What counts is the folder of the node, not one in the URL of the request.
	code, stdout, stderr := execute(t, "cron", "pause", "report", "--cluster", d.url("a")+"&state="+t.TempDir())
	if code != 0 || stdout != "report is paused\n" || !strings.Contains(stderr, "a restart of all nodes forgets the pause") {
		t.Errorf("pause exits with %d, and says %q and %q", code, stdout, stderr)
	}
	node.signal(syscall.SIGTERM)
	node.exits(0)
}
