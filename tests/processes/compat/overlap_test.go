//go:build unix

package compat

import (
	"syscall"
	"testing"

	"highlander/internal/test/suite"
)

// overlap is an overlapping deploy of a job on three hosts with shared ports. On each host, a new process has
// started beside the old process, and both use the same state folder.
type overlap struct {
	t         *testing.T
	urls      clusterURLs
	old, next []*process
}

func startOverlap(t *testing.T, old *release) *overlap {
	o := &overlap{t: t}
	_, o.urls = quorumURLs(t)
	current.binary(t) // build now, or the compiler would starve the nodes
	o.old = o.startAll(old, "old")
	o.awaitHolder("old")
	o.next = o.startAll(current, "next")
	for _, p := range o.next {
		p.awaitText(t, "joined the cluster")
	}
	return o
}

func (o *overlap) startAll(r *release, name string) (nodes []*process) {
	for _, url := range o.urls {
		nodes = append(nodes, r.start(o.t, "cron", "--id", jobID, "--cluster", withName(url, name), "--schedule", leapDay, "--", "true"))
	}
	return nodes
}

func (o *overlap) awaitHolder(name string) listedJob {
	return current.awaitJob(o.t, o.urls[0], "a holder named "+name, func(j listedJob) bool { return j.isOn(name) })
}

// change pauses the job and runs it once.
func (o *overlap) change() {
	current.request(o.t, o.urls[0], "pause")
	current.request(o.t, o.urls[0], "trigger")
	current.awaitJob(o.t, o.urls[0], "the end of the run", func(j listedJob) bool { return j.Counts.Triggered == 1 && j.Running == nil })
}

// checkRestart starts all hosts with a release, and checks that the change has survived.
func (o *overlap) checkRestart(r *release) {
	o.startAll(r, "restarted")
	if job := o.awaitHolder("restarted"); !job.Paused || job.Counts.Triggered != 1 {
		o.t.Errorf("the pause or the run is lost: %+v", job)
	}
}

func (o *overlap) stopAll(nodes []*process, signal syscall.Signal) {
	for _, p := range nodes {
		p.stop(o.t, signal)
	}
}

// First the old processes are stopped or killed. The new processes are killed immediately after their last
// save. Then all hosts restart with the old release.
func TestOverlappingDeployLosesNothing(t *testing.T) {
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		t.Run(signal.String(), func(t *testing.T) {
			forEachPublished(t, func(t *testing.T, old *release) {
				o := startOverlap(t, old)
				o.stopAll(o.old, signal)
				o.awaitHolder("next")
				o.change()
				o.stopAll(o.next, syscall.SIGKILL)
				o.checkRestart(old)
			})
		})
	}
}

func TestPowerFailureDuringAnOverlappingDeployLosesNothing(t *testing.T) {
	suite.NeedCI(t)
	t.Parallel()
	o := startOverlap(t, current)
	o.change()
	for _, p := range o.next {
		p.freeze(t) // so that no new process takes over while the old ones are killed
	}
	o.stopAll(append(o.old, o.next...), syscall.SIGKILL)
	o.checkRestart(current)
}
