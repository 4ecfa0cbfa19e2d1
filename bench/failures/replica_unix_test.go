//go:build unix

package failures

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"highlander"
	"highlander/gossip"
	"highlander/internal/test/suite"
	"highlander/redis"
)

// replicaEnv makes the test binary a replica. Its value is a config as JSON.
const replicaEnv = "HIGHLANDER_TEST_REPLICA"

// Exit codes of a replica. WithExitOnOverrun uses 1.
const (
	exitFailed  = 2
	exitOverlap = 3
	exitHeld    = 4
)

// config describes a replica and what is wrong with it.
type config struct {
	Dir  string   // shared by the replicas of a test
	URL  string   // of Redis; empty: embedded
	Join []string // embedded

	FailsAfter    time.Duration // zero: the child does not fail
	NeedsFile     string        // the child fails at once while this file in Dir is missing
	OnlyIfFile    string        // the node is eligible while this file in Dir exists
	Hangs         bool          // its health check does not return
	StopsIn       time.Duration
	Shutdown      time.Duration
	Backoff       time.Duration
	ExitOnOverrun bool
	NoWait        bool
}

func TestMain(m *testing.M) {
	text := os.Getenv(replicaEnv)
	if text == "" {
		suite.SkipAllIfShort()
		suite.Parallel(8)
		os.Exit(m.Run())
	}
	var c config
	err := json.Unmarshal([]byte(text), &c)
	if err == nil {
		err = c.serve()
	}
	fmt.Println("ended:", err)
	switch {
	case errors.Is(err, highlander.ErrHeld):
		os.Exit(exitHeld)
	case !errors.Is(err, highlander.ErrShutdown):
		os.Exit(exitFailed)
	}
}

// serve runs the replica until its standard input ends. It logs to standard output.
func (c config) serve() error {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stdout, nil)))

	cluster, err := c.open(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = cluster.Close() }()
	spec := highlander.ChildSpec{ID: "worker", Service: c, Shutdown: c.Shutdown}
	if c.FailsAfter > 0 {
		spec.Window = c.FailsAfter / 2 // so that these failures count as slow ones
	}
	return highlander.Wrap(cluster, spec, c.options()...).Serve(ctx)
}

func (c config) open(ctx context.Context) (highlander.Cluster, error) {
	if c.URL != "" {
		return redis.Open(c.URL)
	}
	cluster, err := gossip.Join(ctx, gossip.Config{Label: "failures", Bind: "127.0.0.1:0", Join: c.Join, Expect: len(c.Join) + 1})
	if err == nil {
		fmt.Println("address:", cluster.Addr())
	}
	return cluster, err
}

func (c config) options() []highlander.Option {
	opts := []highlander.Option{highlander.WithBackoff(c.Backoff)}
	if c.Hangs {
		hang := func(context.Context) error { select {} }
		opts = append(opts, highlander.WithHealthCheck(highlander.HealthCheck{Check: hang, Interval: 50 * time.Millisecond, Timeout: 50 * time.Millisecond}))
	}
	if c.OnlyIfFile != "" {
		exists := func(context.Context) error { return c.stat(c.OnlyIfFile) }
		opts = append(opts, highlander.WithEligibility(highlander.Eligibility{Check: exists, Interval: 50 * time.Millisecond, Timeout: time.Minute}))
	}
	if c.ExitOnOverrun {
		opts = append(opts, highlander.WithExitOnOverrun())
	}
	if c.NoWait {
		opts = append(opts, highlander.WithMaxWait(0))
	}
	return opts
}

func (c config) stat(name string) error {
	_, err := os.Stat(filepath.Join(c.Dir, name))
	return err
}

// Serve is the child. It holds a lock of the kernel, so a second child is noticed.
func (c config) Serve(ctx context.Context) error {
	lock, err := os.Create(filepath.Join(c.Dir, "lock"))
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	// A process that exits may close its sockets before it frees the lock.
	if !c.ExitOnOverrun && syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		os.Exit(exitOverlap)
	}
	if err := c.stat(c.NeedsFile); err != nil {
		return err
	}

	fmt.Println("working")
	var failure <-chan time.Time
	if c.FailsAfter > 0 {
		failure = time.After(c.FailsAfter)
	}
	select {
	case <-failure:
		return errors.New("boom")
	case <-ctx.Done():
	}
	time.Sleep(c.StopsIn)
	fmt.Println("stopped:", context.Cause(ctx))
	return nil
}
