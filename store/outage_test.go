package store_test

import (
	"errors"
	"testing"
	"time"

	"highlander"
	"highlander/store"
)

// With the TTL of Kubernetes, wherever between two renewals the outage begins.
func TestLeaseSurvivesAnOutageOfEightSeconds(t *testing.T) {
	outages := map[string]func(*bubble) (end func()){
		"refused": func(b *bubble) func() { return b.server.Refuse(errors.New("connection refused")) },
		"hung":    func(b *bubble) func() { return b.server.Hang() },
	}
	for name, begin := range outages {
		t.Run(name, func(t *testing.T) {
			for offset := time.Duration(0); offset < 4*time.Second; offset += 97 * time.Millisecond {
				inBubble(t, func(b *bubble) {
					c, err := store.New(b.server.Open(), store.Options{TTL: 15 * time.Second, Clock: b.clock, Logger: b.logger})
					if err != nil {
						b.Fatal(err)
					}
					defer func() { _ = c.Close() }()
					lease, err := c.Acquire(b.Context(), "id", highlander.AcquireOptions{StopWithin: highlander.DefaultShutdown})
					if err != nil {
						b.Fatal(err)
					}

					time.Sleep(offset)
					time.AfterFunc(8*time.Second, begin(b))
					select {
					case <-lease.Done():
						b.Errorf("an outage that began after %v ended the lease: %v", offset, lease.Err())
					case <-time.After(30 * time.Second):
					}
				})
			}
		})
	}
}
