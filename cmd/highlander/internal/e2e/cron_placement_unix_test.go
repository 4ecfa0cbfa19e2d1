//go:build unix

package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/cron"
)

// moveTime is how long a test watches for a move that must not happen, once it would be due.
const moveTime = 3 * time.Second

func TestSpreadInterruptsNoRun(t *testing.T) {
	t.Parallel()
	checkPlacementWaitsForRuns(t, deployEmbedded(t), "--spread", 10*time.Second, 3)
}

func TestPreemptionInterruptsNoRun(t *testing.T) {
	t.Parallel()
	checkPlacementWaitsForRuns(t, deployEmbedded(t), "--priority 10 --preempt-after 1s", time.Second, 6)
}

// checkPlacementWaitsForRuns has a second replica join one with six jobs, of which four are
// running. Its flags make moves due after the given time. Every run is to succeed, and then the
// second replica is to have its share of the jobs.
func checkPlacementWaitsForRuns(t *testing.T, d *deployment, flags string, due time.Duration, share int) {
	const jobs, running = 6, 4
	finish := newMarker(t)
	var crontab strings.Builder
	for i := range jobs {
		fmt.Fprintf(&crontab, "# id: job-%d\n0 0 29 2 */7 until %s; do sleep 0.5; done\n", i, finish.isSet())
	}
	// With this drain time, a move interrupts a run at once.
	args := []string{"--file", writeFile(t, "crontab", crontab.String(), 0o600), "--spread", "--drain", "1ms"}

	first := d.startCron("first", args...)
	d.awaitJobs("first", jobs, "the jobs to be scheduled", anyJob)
	for i := range running {
		command(t, "cron", "trigger", fmt.Sprint("job-", i), "--cluster", d.url("first"))
		first.stderr.next("run started")
	}

	d.startCron("second", append(words(flags), args...)...)
	d.await("first", "the second replica to wait for a job", func(ids []highlander.IDStatus) bool {
		return slices.ContainsFunc(ids, func(id highlander.IDStatus) bool { return id.Holder.Next != "" })
	})
	time.Sleep(due + moveTime)
	d.await("first", "the idle jobs to move", func(ids []highlander.IDStatus) bool { return heldBy("second", ids) >= jobs-running })
	finish.set()

	var succeeded int64
	for _, job := range d.awaitJobs("first", jobs, "the runs to end", func(job cron.Status) bool { return job.Running == nil }) {
		succeeded += job.Counts.Succeeded
	}
	if succeeded != running {
		t.Fatalf("%d of %d runs have succeeded", succeeded, running)
	}
	d.await("first", "the jobs to move", func(ids []highlander.IDStatus) bool { return heldBy("second", ids) == share })
}

func TestJobLeavesAHostAfterThreeFailedTicks(t *testing.T) {
	t.Parallel()
	d := deployEmbedded(t)
	broken := newMarker(t)
	job := []string{"--id", "report", "--schedule", "@every 1s", "--", "sh", "-c"}
	bad := d.startCron("bad", append(job, "if "+broken.isSet()+"; then echo failed; exit 1; fi")...)
	d.awaitJobs("bad", 1, "the job to be scheduled", anyJob)
	sound := d.startCron("sound", append(job, "echo succeeded")...)
	d.awaitNext("sound")

	broken.set()
	sound.stdout.next("succeeded")
	bad.stderr.has("ticks in a row have failed on this host")
	bad.signal(os.Interrupt)
	bad.exits(0)

	// A stall can time out the lookup of the heir, and the move is then a tick late. The tests of
	// package cron check the exact number in virtual time.
	if n := bad.stdout.count("failed"); n < 3 || n > 5 {
		t.Errorf("the job has moved after %d failed ticks, want 3", n)
	}
}
