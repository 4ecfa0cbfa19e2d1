//go:build unix

package e2e

import (
	"testing"

	"highlander"
)

// The stories check the rules of placement. This test checks that the flags reach each job.
func TestPlacementFlagsMoveTheJobsOfAnUnnamedCrontab(t *testing.T) {
	const crontab, jobs = "# id: a\n@yearly true\n# id: b\n@yearly false\n", 2
	movesJobs := func(flags string, share int) func(*testing.T) {
		return func(t *testing.T) {
			d := deployEmbedded(t)
			args := []string{"--file", writeFile(t, "crontab", crontab, 0o600), "--spread"}
			d.startCron("first", args...)
			d.awaitJobs("first", jobs, "the jobs to be scheduled", anyJob)

			d.startCron("second", append(args, words(flags)...)...)
			d.await("first", "the jobs to move", func(ids []highlander.IDStatus) bool { return heldBy("second", ids) == share })
		}
	}
	runTogether(t, map[string]func(*testing.T){
		"spreading":  movesJobs("", jobs/2),
		"preemption": movesJobs("--priority 10 --preempt-after 1ms", jobs),
	})
}
