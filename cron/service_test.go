package cron

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"highlander/highlandertest"
	"highlander/internal/hooks"
)

func TestOnlyALongShutdownIsLogged(t *testing.T) {
	for shutdown, logged := range map[time.Duration]bool{0: false, time.Minute: true} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			job := Job{
				ID: "job", Schedule: "@hourly", Shutdown: shutdown, Logger: slog.New(slog.NewTextHandler(&log, nil)),
				Run: func(context.Context) error { return nil },
			}
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			node := highlandertest.New().Node("a")
			hooks.NodeOf(node).MaxStopWithin = 6 * time.Second
			_ = Wrap(node, job).Serve(ctx)
			synctest.Wait()

			text := log.String()
			if strings.Contains(text, "planned stops") != logged || strings.Contains(text, "shutdown=1m0s after_loss=6s") != logged {
				t.Errorf("with Shutdown %v, the log is:\n%s", shutdown, text)
			}
		})
	}
}
