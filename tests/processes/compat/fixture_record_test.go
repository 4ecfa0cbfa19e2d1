//go:build unix

package compat

import (
	"encoding/json"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

var recordFlag = flag.String("record", "", "record the fixture of this `release`")

// TestRecordFixture runs the programs of a release on Redis and on a state folder, and writes what they have
// stored to testdata/stored. All servers store the same records. After you have added a release to [published], run:
//
//	go test -tags ci ./tests/processes/compat -run RecordFixture -record 0.12
//
// For a new kind of stored data, add a step to [recordingSteps], and a test that reads its result.
func TestRecordFixture(t *testing.T) {
	if *recordFlag == "" {
		t.Skip("it runs only with -record")
	}
	i := slices.IndexFunc(published, func(r *release) bool { return r.name == *recordFlag })
	if i < 0 {
		t.Fatalf("%q is not a published release", *recordFlag)
	}
	r := published[i]

	url := startCluster(t, "redis")[0]
	f := fixture{Server: r.record(t, withName(url, "old"))}
	f.Server.Data = readRedis(t, url)
	if r.atLeast(v04) {
		dir := t.TempDir()
		f.Folder = r.record(t, withState(loneURL("old"), dir))
		f.Folder.Data = readFolder(t, dir)
		f.Messages = r.recordMessages(t)
	}
	if !t.Failed() {
		r.writeFixture(t, f)
	}
}

// recordingSteps each start a node, and return when it has stored its data. The node then gets the signal.
var recordingSteps = []struct {
	since  *release
	start  func(recorder) *process
	signal syscall.Signal
}{
	{v01, recorder.worker, syscall.SIGTERM},
	{v02, recorder.checkpoint, syscall.SIGKILL},
	{v02, recorder.failingJob, syscall.SIGTERM},
	{v02, recorder.retryingJob, syscall.SIGTERM},
	{v02, recorder.runningJob, syscall.SIGKILL},
	{v02, recorder.tickingJob, syscall.SIGTERM},
	{v03, recorder.jobCheckpoint, syscall.SIGKILL},
	{v03, recorder.namedCrontab, syscall.SIGTERM},
	{v04, recorder.pausedCrontab, syscall.SIGTERM},
	{v05, recorder.stoppedJob, syscall.SIGTERM},
	{v05, recorder.queuedTrigger, syscall.SIGTERM},
	{v11, recorder.timedPauses, syscall.SIGTERM},
}

// recorder runs the steps on one cluster.
type recorder struct {
	*release
	t        *testing.T
	url      string
	snapshot *snapshot
}

// record returns a snapshot without its data.
func (r *release) record(t *testing.T, url string) *snapshot {
	s := &snapshot{Jobs: map[string]json.RawMessage{}}
	for _, step := range recordingSteps {
		if !r.atLeast(step.since) {
			continue
		}
		node := step.start(recorder{r, t, url, s})
		node.stop(t, step.signal)
		if ticks := node.reports(t, "tick"); len(ticks) > 0 {
			must(t, s.LastTick.UnmarshalText([]byte(ticks[len(ticks)-1])))
		}
	}
	s.Time = time.Now().UTC()
	return s
}

func (r recorder) worker() *process {
	node := r.start(r.t, "run", "--id", "worker", "--cluster", r.url, "--", "sh", "-c", "echo token $HIGHLANDER_TOKEN; exec sleep 1000")
	_, err := fmt.Sscan(node.awaitReports(r.t, "token", 1)[0], &r.snapshot.Token)
	must(r.t, err)
	return node
}

func (r recorder) checkpoint() *process {
	node := r.startBinary(r.t, r.program(r.t), r.url, "saver", "checkpoint", largestCheckpoint)
	checkLoadsAndSaves(r.t, node, "")
	return node
}

// failingJob is paused, and has a success and then two failures.
func (r recorder) failingJob() *process {
	const id = "failing"
	node, trigger := r.startJob(id)
	r.requestOf(r.t, r.url, "pause", id)
	trigger("true")
	r.await(id, func(j listedJob) bool { return j.Counts.Succeeded == 1 })
	for failed := range int64(2) {
		trigger("echo disk full; exit 7")
		r.await(id, func(j listedJob) bool { return j.Counts.Failed == failed+1 })
	}

	if r.atLeast(v03) {
		eventually(r.t, "the second failure", func() error {
			text, err := r.run(r.t, "status", "--json", "--check", id, "--cluster", r.url)
			if err != nil {
				return err
			}
			var status struct{ Failure listedFailure }
			must(r.t, json.Unmarshal([]byte(text), &status))
			if r.snapshot.Failure = status.Failure; status.Failure.InRow != 2 {
				return fmt.Errorf("the status is %s", text)
			}
			return nil
		})
	}
	return node
}

// retryingJob has a run that has failed once, and waits for its retry.
func (r recorder) retryingJob() *process {
	node, trigger := r.startJob("retrying", "--retries", "1", "--retry-delay", "30m")
	trigger("exit 7")
	r.await("retrying", func(j listedJob) bool { return !j.RetryAt.IsZero() })
	return node
}

func (r recorder) runningJob() *process {
	node, trigger := r.startJob("running", "--timeout", "1h")
	trigger("exec sleep 1000")
	r.await("running", func(j listedJob) bool { return j.Running != nil })
	return node
}

func (r recorder) tickingJob() *process {
	node := r.startBinary(r.t, r.program(r.t), r.url, "ticking", "job")
	node.awaitReports(r.t, "tick", 3)
	return node
}

func (r recorder) jobCheckpoint() *process {
	node := r.startBinary(r.t, r.program(r.t), r.url, "saving", "job-checkpoint", "01")
	checkLoadsAndSaves(r.t, node, "")
	return node
}

// namedCrontab has a run and a pause in its first three lines.
func (r recorder) namedCrontab() *process {
	node := r.startLines(crontabName, []string{
		"# id: kept\n" + leapDay + " echo kept",
		"# id: old-id\n" + leapDay + " echo renamed",
		"0 1 29 2 * echo send the invoices",
		"0 1 29 2 * echo back up all files",
		"# id: removed\n0 2 29 2 * echo removed",
	})
	edited, err := r.run(r.t, "cron", "next", "--id", crontabName, "--file", r.writeFile("0 1 29 2 * echo send the invoices\n"), "-n", "1")
	must(r.t, err)
	fields := strings.Fields(edited)
	derivedID := fields[slices.IndexFunc(fields, func(field string) bool { return strings.HasPrefix(field, crontabName+"/") })]

	for _, id := range []string{crontabName + "/kept", crontabName + "/old-id", derivedID} {
		r.requestOf(r.t, r.url, "pause", id)
		r.requestOf(r.t, r.url, "trigger", id)
		r.await(id, func(j listedJob) bool { return j.Counts.Succeeded == 1 })
	}
	return node
}

func (r recorder) pausedCrontab() *process {
	node := r.startLines("paused", []string{"# id: kept\n" + leapDay + " echo kept"})
	r.requestOf(r.t, r.url, "pause", "paused")
	r.await("paused/kept", func(j listedJob) bool { return j.Paused })
	return node
}

// stoppedJob has an acknowledged failure, and the output of a run that an operator has stopped.
func (r recorder) stoppedJob() *process {
	const id = "stopped"
	node, trigger := r.startJob(id, "--raw-output")
	trigger("exit 7")
	r.await(id, func(j listedJob) bool { return j.Counts.Failed == 1 })
	r.requestOf(r.t, r.url, "reset", id)
	trigger("echo child started; exec sleep 1000")
	node.awaitReports(r.t, "child", 1)
	r.requestOf(r.t, r.url, "stop", id)
	r.await(id, func(j listedJob) bool { return j.Counts.Interrupted == 1 })
	return node
}

func (r recorder) queuedTrigger() *process {
	node := r.startLines("queue", []string{
		"# id: busy\n" + leapDay + " echo busy started; exec sleep 1000",
		"# id: waiting\n" + leapDay + " echo waiting",
	}, "--max-runs", "1", "--drain", "1ms")
	r.requestOf(r.t, r.url, "trigger", "queue/busy")
	node.awaitReports(r.t, "busy", 1)
	r.requestOf(r.t, r.url, "trigger", "queue/waiting")
	r.await("queue/waiting", func(j listedJob) bool { return j.Queued })
	return node
}

// timedPauses pauses a crontab for an hour, and one of its jobs for two.
func (r recorder) timedPauses() *process {
	node := r.startLines("timed", []string{"# id: own\n" + leapDay + " echo own", "# id: other\n" + leapDay + " echo other"})
	for _, pause := range [][]string{{"timed/own", "--for", "2h"}, {"timed", "--for", "1h"}} {
		_, err := r.run(r.t, slices.Concat([]string{"cron", "pause", "--cluster", r.url}, pause)...)
		must(r.t, err)
	}
	r.await("timed/other", func(j listedJob) bool { return j.PausedByCrontab })
	r.await("timed/own", func(j listedJob) bool { return j.Paused })
	return node
}

// startJob starts a node with a job that runs only when trigger gives it a script.
func (r recorder) startJob(id string, flags ...string) (node *process, trigger func(script string)) {
	file := r.writeFile("")
	node = r.start(r.t, slices.Concat([]string{"cron", "--id", id, "--cluster", r.url, "--schedule", leapDay}, flags, []string{"--", "sh", file})...)
	r.await(id, func(j listedJob) bool { return j.isOn("old") })
	return node, func(script string) {
		must(r.t, os.WriteFile(file, []byte(script), 0o600))
		r.requestOf(r.t, r.url, "trigger", id)
	}
}

// startLines starts a node with a named crontab, and waits until it holds a job for each line.
func (r recorder) startLines(name string, lines []string, flags ...string) *process {
	file := r.writeFile(strings.Join(lines, "\n") + "\n")
	node := r.start(r.t, append([]string{"cron", "--id", name, "--file", file, "--raw-output", "--cluster", r.url}, flags...)...)
	r.awaitJobs(r.t, r.url, "the lines of "+name, func(jobs []listedJob) bool {
		return len(slices.DeleteFunc(jobs, func(j listedJob) bool { return j.Crontab != name || !j.isOn("old") })) == len(lines)
	})
	return node
}

func (r recorder) writeFile(text string) string {
	file := filepath.Join(r.t.TempDir(), "file")
	must(r.t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// await waits until a job meets a condition, and adds the job's listing to the snapshot.
func (r recorder) await(id string, condition func(listedJob) bool) {
	eventually(r.t, "the state of "+id, func() error {
		text, err := r.run(r.t, "cron", "list", "--json", "--cluster", r.url)
		if err != nil {
			return err
		}
		var list struct{ Jobs []json.RawMessage }
		must(r.t, json.Unmarshal([]byte(text), &list))
		for _, listing := range list.Jobs {
			var job listedJob
			must(r.t, json.Unmarshal(listing, &job))
			if job.ID == id && condition(job) {
				r.snapshot.Jobs[id] = listing
				return nil
			}
		}
		return fmt.Errorf("%s lists %s", r.name, text)
	})
}

func (r *release) recordMessages(t *testing.T) *messagesFolder {
	dir := t.TempDir()
	messages, flags := r.messageFlags(t)
	node, cluster := startJobWithState(t, r, "old", dir, "false", flags)
	r.request(t, cluster, "trigger")
	variables := messages.awaitReports(t, "failure", 1)[0]
	if r.atLeast(v05) {
		messages.awaitReports(t, "problem", 1)
	}
	eventually(t, "the record of messages", func() error { return checkMessageIsStored(dir) })
	node.stop(t, syscall.SIGTERM) // it stores the results of the calls first
	return &messagesFolder{Files: readFolder(t, dir), Variables: variables}
}

// readRedis returns the records in the hash, whose fields have "REVISION VALUE".
func readRedis(t *testing.T, url string) map[string]string {
	text, err := output(".", "redis-cli", "-u", url, "--raw", "hgetall", "highlander")
	must(t, err)
	records := map[string]string{}
	for field := range slices.Chunk(strings.Split(text, "\n"), 2) {
		if !strings.HasPrefix(field[0], ".") {
			_, records[field[0]], _ = strings.Cut(field[1], " ")
		}
	}
	return records
}

func readFolder(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(filepath.Join(dir, path))
		files[path] = string(text)
		return err
	}))
	return files
}
