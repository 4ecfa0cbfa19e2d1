package guides

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/internal/test/suite"
	"highlander/memory"
	_ "highlander/postgres"
)

func openCluster(ctx context.Context, driver, url string) (highlander.Cluster, error) {
	if driver == "sqlite" {
		return memory.New(), nil
	}
	return highlander.Open(ctx, url)
}

func TestProgramOnSQLiteRunsItsJobsInMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, err := openCluster(t.Context(), "sqlite", "file:app.db")
		suite.Must(t, err)
		ran := make(chan bool, 10)
		start(t, func(ctx context.Context) error {
			return serveReport(ctx, cluster, func(context.Context) error {
				ran <- true
				return nil
			})
		})
		time.Sleep(48 * time.Hour)
		expect(t, ran, true, true)
	})
}
