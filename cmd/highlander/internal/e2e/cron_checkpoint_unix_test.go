//go:build unix

package e2e

import (
	"context"
	"fmt"
	"log"
	"os"
	"testing"

	"highlander"
	"highlander/cron"
	"highlander/internal/test/suite"
)

const roleCursorJob = "cursor-job"

func init() { roles[roleCursorJob] = func() { log.Fatal(serveCursorJob(os.Args[1], os.Args[2])) } }

// serveCursorJob is a Go program with a job whose run replaces the cursor, and then does not end.
func serveCursorJob(url, cursor string) error {
	c, err := highlander.Open(context.Background(), url)
	if err != nil {
		return err
	}

	run := func(ctx context.Context) error {
		lease, _ := highlander.FromContext(ctx)
		loaded, err := lease.Load(ctx)
		if err != nil {
			return err
		}
		fmt.Printf("loaded %q\n", loaded)

		if err := lease.Save(ctx, []byte(cursor)); err != nil {
			return err
		}
		fmt.Println("saved")
		<-ctx.Done()
		return nil
	}
	return cron.Wrap(c, cron.Job{ID: "export", Schedule: "@every 1s", Run: run}).Serve(context.Background())
}

func TestJobContinuesFromItsCheckpointAfterAKill(t *testing.T) {
	suite.Quick(t)
	t.Parallel()
	d := deployEmbedded(t)
	first := prepareRole(t, roleCursorJob, d.url("first"), "row 1")
	first.start()
	first.stdout.next("saved")
	second := prepareRole(t, roleCursorJob, d.url("second"), "row 2")
	second.start()
	d.awaitNext("second")

	first.signal(os.Kill)
	pollUntil(t, "a run on the second node", func() bool {
		if second.stderr.count("job does not run") > 0 {
			t.Fatal("the checkpoint has damaged the job's state")
		}
		return second.stdout.count("saved") > 0
	})
	if got, want := second.stdout.next("loaded"), `loaded "row 1"`; got != want {
		t.Errorf("the second node reports %s, want %s", got, want)
	}
	d.awaitJobs("second", 1, "the killed run to be recorded", func(job cron.Status) bool { return job.Counts.Interrupted > 0 })
}
