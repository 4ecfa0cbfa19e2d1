//go:build unix

package e2e

import (
	"fmt"
	"os"
	"testing"
	"time"

	"highlander/cron"
	"highlander/internal/test/suite"
)

// deployer starts an empty cluster.
type deployer func(*testing.T) *deployment

// onEachOutage runs a test for outages that cost the holder its lease. With the default TTL, its
// session survives one of 7 s, and has expired after one of 15 s.
func onEachOutage(t *testing.T, test func(t *testing.T, deploy deployer, length time.Duration)) {
	suite.NeedSoak(t) // the stories simulate these outages
	onRedis := func(t *testing.T) *deployment { return deployOnRedis(t, "") }
	tests := map[string]func(*testing.T){}
	for _, length := range []time.Duration{7 * time.Second, 15 * time.Second} {
		tests["postgres/"+length.String()] = func(t *testing.T) { test(t, deployOnPostgres, length) }
		tests["redis/"+length.String()] = func(t *testing.T) { test(t, onRedis, length) }
	}
	runTogether(t, tests)
}

func TestTickDuringAnOutageRunsLate(t *testing.T) {
	onEachOutage(t, func(t *testing.T, deploy deployer, length time.Duration) {
		job := startSingleTickJob(t, deploy, "--", "echo", "ran")
		time.Sleep(time.Until(job.tick) - 300*time.Millisecond)

		must(t, job.server.Freeze())
		job.awaitLoss(length)
		must(t, job.server.Thaw())
		job.checkSucceededOnce()
	})
}

func TestRunThatSucceedsDuringAnOutageIsNotRerun(t *testing.T) {
	onEachOutage(t, func(t *testing.T, deploy deployer, length time.Duration) {
		finish := newMarker(t)
		job := startSingleTickJob(t, deploy, "--rerun", "--", "sh", "-c", "echo ran; "+finish.await())
		job.holder.stdout.next("ran")

		// A server that only hangs would store the result when it continues.
		must(t, job.server.Crash())
		finish.set()
		job.awaitLoss(length)
		must(t, job.server.Start())
		job.checkSucceededOnce()
	})
}

// singleTickJob is a job on two replicas that has only one tick, so no later tick replaces it.
type singleTickJob struct {
	*deployment
	tick            time.Time
	holder, standby *process
}

// startSingleTickJob returns a job whose replicas are ready, and whose tick is still to come.
func startSingleTickJob(t *testing.T, deploy deployer, args ...string) *singleTickJob {
	t.Helper()
	for lead := 10 * time.Second; lead < suite.Timeout; lead *= 2 {
		d := deploy(t)
		job := &singleTickJob{deployment: d, tick: time.Now().Add(lead).Truncate(time.Second)}
		// The ticks of @every are the multiples of its interval since the Unix epoch.
		flags := append([]string{"--id", "report", "--schedule", fmt.Sprintf("@every %ds", job.tick.Unix())}, args...)
		job.holder = d.startCron("holder", flags...)
		job.holder.stderr.has("lease acquired")
		job.standby = d.startCron("standby", flags...)
		d.awaitNext("standby")
		d.awaitJobs("holder", 1, "the job to be scheduled", func(s cron.Status) bool {
			return s.Next.Equal(job.tick) || time.Now().After(job.tick)
		})
		if time.Until(job.tick) > time.Second {
			return job
		}

		// The machine is too busy for this lead. The tick may have started, so the next try needs
		// another cluster.
		for _, p := range []*process{job.standby, job.holder} {
			p.signal(os.Kill)
			p.exits(-1)
		}
	}
	t.Fatal("the replicas are never ready before the tick")
	return nil
}

// awaitLoss returns when the given time has passed and the holder has lost its lease.
func (j *singleTickJob) awaitLoss(length time.Duration) {
	j.t.Helper()
	end := time.Now().Add(length)
	j.holder.stderr.next("lease lost")
	time.Sleep(time.Until(end))
}

// checkSucceededOnce waits for the result of the tick, and compares it with what has run.
func (j *singleTickJob) checkSucceededOnce() {
	j.t.Helper()
	job := j.awaitJobs("holder", 1, "the result of the tick", func(s cron.Status) bool {
		return len(s.Results) > 0 && s.Results[0].Tick.Equal(j.tick)
	})[0]
	if result := job.Results[0]; result.Outcome != cron.Succeeded || result.Attempts != 1 {
		j.t.Errorf("the result is %+v, want success at the first attempt", result)
	}

	for _, p := range []*process{j.standby, j.holder} {
		p.signal(os.Interrupt)
		p.exits(0)
	}
	if runs := j.holder.stdout.count("ran") + j.standby.stdout.count("ran"); runs != 1 {
		j.t.Errorf("the tick has run %d times", runs)
	}
}
