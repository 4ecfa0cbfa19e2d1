package store_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/store"
)

// startWorkers returns a node with a long TTL that runs a worker for each id. stop stops them one after
// the other.
func (b *bubble) startWorkers(ids ...string) (node *store.Cluster, stop func()) {
	node, err := store.New(b.server.Open(), store.Options{TTL: 10 * time.Minute, Clock: b.clock, Logger: b.logger})
	if err != nil {
		b.Fatal(err)
	}
	var cancels []context.CancelFunc
	served := make(chan error)
	for _, id := range ids {
		ctx, cancel := context.WithCancel(b.Context())
		cancels = append(cancels, cancel)
		go func() { served <- highlander.Serve(ctx, node, id, new(worker).Serve, highlander.WithLogger(b.logger)) }()
	}
	time.Sleep(10 * time.Second)

	return node, func() {
		for _, cancel := range cancels {
			cancel()
			if err := <-served; err != nil {
				b.Error(err)
			}
		}
	}
}

func TestStopHasOneDeadlineForAnOutage(t *testing.T) {
	for name, c := range map[string]struct {
		ids         []string
		hangs       bool
		beforeClose time.Duration
	}{
		"the server refuses":          {ids: []string{"a"}},
		"the server hangs":            {ids: []string{"a"}, hangs: true},
		"several leases":              {ids: []string{"a", "b", "c"}},
		"other clean-up before Close": {ids: []string{"a"}, beforeClose: 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(b *bubble) {
				node, stop := b.startWorkers(c.ids...)
				if c.hangs {
					defer b.server.Hang()()
				} else {
					b.server.Refuse(errDialTimeout)
				}

				start := time.Now()
				stop()
				time.Sleep(c.beforeClose)
				err := node.Close()
				if waited := time.Since(start) - c.beforeClose; err == nil || waited != 5*time.Second {
					b.Errorf("the stop waits for %v, and Close returns %v", waited, err)
				}
				if log := b.log.String(); strings.Contains(log, "lease released") || !strings.Contains(log, "did not confirm the release") {
					b.Errorf("the log has:\n%s", log)
				}
			})
		})
	}
}

func TestCloseEndsTheSessionAfterAReleaseHasTimedOut(t *testing.T) {
	for name, release := range map[string]func(b *bubble, stop func()){
		"the outage has just ended": func(b *bubble, stop func()) {
			defer b.server.Refuse(errDialTimeout)()
			stop()
			time.Sleep(10 * time.Second)
		},
		"a roll call has held up the release": func(b *bubble, stop func()) {
			silent := b.server.Open()
			b.acquire(b.nodeWith("silent", silent), "other")
			silent.CutSend()
			b.server.FailOver()
			time.Sleep(time.Minute)

			start := time.Now()
			stop()
			if took := time.Since(start); took != 4*time.Second {
				b.Errorf("the releases take %v", took)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(b *bubble) {
				node, stop := b.startWorkers("a", "b")
				release(b, stop)

				time.AfterFunc(500*time.Millisecond, b.server.Hang())
				if err := node.Close(); err != nil {
					b.Errorf("Close has not ended the session: %v", err)
				}
				if log := b.log.String(); !strings.Contains(log, "did not confirm the release") {
					b.Errorf("the release has not timed out:\n%s", log)
				}
			})
		})
	}
}

func TestConfirmedReleaseLeavesNoDeadline(t *testing.T) {
	inBubble(t, func(b *bubble) {
		node, stop := b.startWorkers("a")
		b.release(b.acquire(node, "earlier"), highlander.Condition{})
		time.Sleep(time.Minute)

		time.AfterFunc(3*time.Second, b.server.Hang())
		stop()
		if err := node.Close(); err != nil || !strings.Contains(b.log.String(), "lease released") {
			b.Errorf("Close returns %v, and the log has:\n%s", err, b.log.String())
		}
	})
}
