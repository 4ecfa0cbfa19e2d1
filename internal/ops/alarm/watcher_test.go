package alarm

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/test/suite"
	"highlander/store"
	"highlander/store/storetest"
)

func TestWatcherAddsNoVisibleID(t *testing.T) {
	clusters := map[string]func() (highlander.Cluster, error){
		"in memory": func() (highlander.Cluster, error) { return highlandertest.New().Node("a"), nil },
		"on a server": func() (highlander.Cluster, error) {
			return store.New(storetest.NewServer().Open(), store.Options{Clock: func() time.Duration { return time.Duration(time.Now().UnixNano()) }})
		},
	}
	for name, open := range clusters {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, err := open()
				suite.Must(t, err)
				defer func() { suite.Must(t, c.Close()) }()

				var running sync.WaitGroup
				defer running.Wait()
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				w := NewWatcher(c.(Cluster), Program{IDs: []string{"mailer"}}, func(m Message) { t.Errorf("it sends %q", m.Text) })
				running.Go(func() { w.Run(ctx) })
				time.Sleep(time.Minute)

				_, err = c.Lookup(ctx, w.leaseID)
				suite.Must(t, err)
				holders, err := c.Holders(ctx)
				suite.Must(t, err)
				report, err := w.cluster.Inspect(ctx)
				suite.Must(t, err)
				if len(holders)+len(report.IDs) > 0 {
					t.Errorf("the cluster lists %+v and %+v", holders, report.IDs)
				}
			})
		})
	}
}
