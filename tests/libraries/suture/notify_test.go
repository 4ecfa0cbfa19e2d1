package suture_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/thejerf/suture/v4"

	"highlander/cron"
	"highlander/highlandertest"
	"highlander/notify"
)

func TestNotifyReportsAJobBesideIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, sent := highlandertest.New().Node("a"), make(chan notify.Message, 10)
		sup := suture.NewSimple("app")
		sup.Add(cron.Wrap(cluster, cron.Job{ID: "report", Schedule: "* * * * *", Run: func(context.Context) error { return errors.New("boom") }}))
		sup.Add(notify.New(cluster, func(_ context.Context, m notify.Message) error {
			sent <- m
			return nil
		}))

		ctx, stop := context.WithCancel(t.Context())
		served := sup.ServeBackground(ctx)
		if m := <-sent; m.ID != "report" || m.Failure.Error != "boom" {
			t.Errorf("the message is %+v", m)
		}
		stop()
		if err := <-served; !errors.Is(err, context.Canceled) {
			t.Errorf("the supervisor has ended with %v", err)
		}
		if unstopped, _ := sup.UnstoppedServiceReport(); len(unstopped) > 0 {
			t.Errorf("%v has not stopped", unstopped)
		}
	})
}
