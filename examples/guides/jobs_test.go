package guides

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata"

	robfig "github.com/robfig/cron/v3"

	"highlander"
	"highlander/cron"
	"highlander/highlandertest"
	"highlander/internal/test/suite"
	"highlander/notify"
)

func serveReport(ctx context.Context, cluster highlander.Cluster, report func(context.Context) error) error {
	berlin, err := cron.LoadZone("Europe/Berlin")
	if err != nil {
		return err
	}
	job := cron.Wrap(cluster, cron.Job{ID: "report", Schedule: "30 2 * * *", Zone: berlin, Run: report})
	return highlander.Supervise(highlander.OneForOne, job).Serve(ctx)
}

func TestAJobRunsOnceForEachTickAndTrigger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, ticks := highlandertest.New(), make(chan string, 10)
		report := func(ctx context.Context) error {
			ticks <- cron.TickOf(ctx).Format(time.RFC3339)
			return nil
		}
		for _, name := range []string{"a", "b"} {
			start(t, func(ctx context.Context) error { return serveReport(ctx, nodes.Node(name), report) })
		}

		time.Sleep(48 * time.Hour)
		expect(t, ticks, "2000-01-01T02:30:00+01:00", "2000-01-02T02:30:00+01:00")

		ctx, cluster := t.Context(), nodes.Node("b")
		err := cron.NewClient(cluster).Trigger(ctx, "report")
		suite.Must(t, err)
		expect(t, ticks, "2000-01-03T01:00:00+01:00")
	})
}

func TestARunIsRetriedAndTimedOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, attempts := highlandertest.New().Node("a"), make(chan bool, 10)
		export := func(ctx context.Context) error {
			<-ctx.Done()
			attempts <- errors.Is(context.Cause(ctx), cron.ErrTimeout)
			return ctx.Err()
		}
		job := cron.Wrap(cluster, cron.Job{
			ID:       "export",
			Schedule: "@daily",
			Run:      export,
			Timeout:  10 * time.Minute, // stop an attempt that hangs
			Retries:  3,                // try again after a failure or a time-out
			Rerun:    true,             // start again after a crash or a deploy
			MaxLate:  time.Hour,        // rather miss a tick than start it later than this
		})
		start(t, highlander.Supervise(highlander.OneForOne, job).Serve)

		time.Sleep(36 * time.Hour)
		expect(t, attempts, true, true, true, true)
	})
}

func serveWithAlerts(ctx context.Context, cluster highlander.Cluster, job highlander.Service, post func(context.Context, string) error) error {
	alerts := notify.New(cluster, func(ctx context.Context, m notify.Message) error {
		return post(ctx, m.Text) // to your chat or pager; after an error, it is called again
	})
	return highlander.Supervise(highlander.OneForOne, job, alerts).Serve(ctx)
}

var errDeclined = errors.New("the card was declined")

func TestAFailingJobCausesOneMessageAndAResultForEachRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, posted, declined := highlandertest.New(), make(chan string, 10), make(chan string, 10)
		post := func(_ context.Context, text string) error {
			subject, _, _ := strings.Cut(text, " at ")
			posted <- subject
			return nil
		}
		remind := func(id, day string) { declined <- id + " " + day }
		job := cron.Job{ID: "invoice", Schedule: "1,2 19 * * *", Zone: time.FixedZone("EST", -5*60*60), Run: func(context.Context) error { return errDeclined }}
		job.OnResult = func(result cron.Result) {
			if errors.Is(result.Err, errDeclined) {
				remind(result.ID, result.Tick.Format(time.DateOnly)) // the date in the job's zone
			}
		}
		for _, name := range []string{"a", "b"} {
			cluster := nodes.Node(name)
			start(t, func(ctx context.Context) error { return serveWithAlerts(ctx, cluster, cron.Wrap(cluster, job), post) })
		}

		time.Sleep(5 * time.Minute)
		expect(t, declined, "invoice 1999-12-31", "invoice 1999-12-31")
		expect(t, posted, "invoice: last run failed")
	})
}

func serveUsersSchedule(ctx context.Context, cluster highlander.Cluster, text string, sync func(context.Context) error) error {
	parser := robfig.NewParser(robfig.Second | robfig.Minute | robfig.Hour | robfig.Dom | robfig.Month | robfig.Dow | robfig.Descriptor)
	schedule, err := parser.Parse(text) // such as "0 30 2 * * *"
	if err != nil {
		return err
	}
	job := cron.Wrap(cluster, cron.Job{ID: "sync", Custom: schedule, Zone: time.Local, Run: sync})
	return highlander.Supervise(highlander.OneForOne, job).Serve(ctx)
}

func TestJobKeepsTheProgramsParserOfSixFields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ticks := make(chan string, 10)
		start(t, func(ctx context.Context) error {
			return serveUsersSchedule(ctx, highlandertest.New().Node("a"), "15 30 2 * * *", func(ctx context.Context) error {
				ticks <- cron.TickOf(ctx).Local().Format(time.TimeOnly)
				return nil
			})
		})
		time.Sleep(48 * time.Hour)
		expect(t, ticks, "02:30:15", "02:30:15")
	})
}
