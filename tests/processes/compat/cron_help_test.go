//go:build unix

package compat

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"highlander/cron"
)

// listedJob is a job in the output of "cron list --json".
type listedJob struct {
	ID, Holder, Error string
	cron.Status
}

// isOn reports whether the job's holder has the given name.
func (j listedJob) isOn(name string) bool { return strings.HasPrefix(j.Holder, name+"#") }

// countedTicks returns how many ticks have an outcome or are running.
func (j listedJob) countedTicks() int64 {
	if j.Running != nil && !j.Running.Manual {
		return j.Counts.Ticks() + 1
	}
	return j.Counts.Ticks()
}

// awaitJobs waits until the jobs that the release lists meet a condition, and returns them.
func (r *release) awaitJobs(t *testing.T, url, what string, condition func([]listedJob) bool) (jobs []listedJob) {
	t.Helper()
	eventually(t, what, func() error {
		text, err := r.run(t, "cron", "list", "--json", "--cluster", url)
		if err != nil {
			return err
		}
		var list struct{ Jobs []listedJob }
		must(t, json.Unmarshal([]byte(text), &list))
		jobs = list.Jobs

		for _, job := range jobs {
			if job.Error != "" {
				t.Fatalf("%s cannot read %s: %s", r.name, job.ID, job.Error)
			}
		}
		if !condition(jobs) {
			return fmt.Errorf("%s lists %s", r.name, text)
		}
		return nil
	})
	return jobs
}

// awaitJob is awaitJobs for a cluster with one job.
func (r *release) awaitJob(t *testing.T, url, what string, condition func(listedJob) bool) listedJob {
	t.Helper()
	return r.awaitJobs(t, url, what, func(jobs []listedJob) bool { return len(jobs) == 1 && condition(jobs[0]) })[0]
}

// request sends a request, such as "pause", to the job, and waits until it has taken effect.
func (r *release) request(t *testing.T, url, action string) {
	t.Helper()
	r.requestOf(t, url, action, jobID)
}

// requestOf is request for a job with another id.
func (r *release) requestOf(t *testing.T, url, action, id string) {
	t.Helper()
	_, err := r.run(t, "cron", action, id, "--cluster", url)
	must(t, err)
}

// checkTicksAreCounted checks that a job with a tick at each full second has accounted for every
// tick since its first deploy, once.
func checkTicksAreCounted(t *testing.T, job listedJob) {
	t.Helper()
	if counted, due := job.countedTicks(), job.Last.Unix()-job.Since.Unix(); counted != due {
		t.Errorf("%d ticks are counted, but %d were due from %v to %v: %+v", counted, due, job.Since, job.Last, job.Counts)
	}
}

// letTicksPass returns when n more ticks of such a job have become due.
func letTicksPass(n time.Duration) {
	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(n * time.Second)))
}
