package ui

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander/cron"
	"highlander/highlandertest"
	"highlander/internal/connect/pagetoken"
	"highlander/internal/hooks"
	"highlander/internal/test/suite"
)

func TestMessageFollowsAJobThroughItsFailureAndRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin, node := time.Now(), highlandertest.New().Node("web1")
		job := cron.Job{ID: "report", Schedule: "@hourly", Retries: 1, RetryDelay: 10 * time.Minute, Logger: slog.New(slog.DiscardHandler)}
		job.Run = func(context.Context) error {
			if time.Since(begin) >= 2*time.Hour {
				return nil
			}
			return hooks.OutputError{Err: errors.New("boom"), Output: strings.Repeat("frame\n", 40)}
		}
		var serving sync.WaitGroup
		serving.Go(func() { _ = cron.Wrap(node, job).Serve(t.Context()) }) // it ends with the test
		t.Cleanup(serving.Wait)
		messageAt := func(d time.Duration) (m message) {
			synctest.Sleep(time.Until(begin.Add(d)))
			view, err := Of(node)(t.Context())
			suite.Must(t, err)
			m.take(time.Now(), view)
			return m
		}

		output := "[… the rest is in the log on web1]" + strings.Repeat("\nframe", hooks.MaxOutputLines)
		for _, d := range []time.Duration{65 * time.Minute, 75 * time.Minute} { // before and after the retry
			m := messageAt(d)
			if got := m.IDs[0].ProblemOutput; got != output {
				t.Errorf("after %v, the output is %q, want %q", d, got, output)
			}
			if got := m.public(pagetoken.Missing).IDs[0].ProblemOutput; got != "" {
				t.Errorf("after %v, the output without the token is %q", d, got)
			}
		}

		news := messageAt(24 * time.Hour).News // the results have neither the failure nor the first success
		if len(news) != 2 || news[0].Text != "report recovered: a run succeeded" || !news[0].Time.Equal(begin.Add(2*time.Hour)) || news[0].Bad {
			t.Errorf("the news is %+v", news)
		}
	})
}
