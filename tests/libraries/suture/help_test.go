package suture_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	m.Run()
}

// tracker creates children, and records which of them run and why they stopped.
type tracker struct {
	mu      sync.Mutex
	running []string
	cleaned map[string]error // the cause of each child's last stop
}

// child runs until it is told to stop, and then takes a second to clean up.
func (tr *tracker) child(name string) highlander.ServiceFunc {
	return func(ctx context.Context) error {
		tr.mu.Lock()
		tr.running = append(tr.running, name)
		tr.mu.Unlock()

		<-ctx.Done()
		time.Sleep(time.Second)

		tr.mu.Lock()
		defer tr.mu.Unlock()
		if tr.cleaned == nil {
			tr.cleaned = map[string]error{}
		}
		tr.cleaned[name] = context.Cause(ctx)
		i := slices.Index(tr.running, name)
		tr.running = slices.Delete(tr.running, i, i+1)
		return nil
	}
}

// mustRun checks that exactly these children run. The names must be sorted.
func (tr *tracker) mustRun(t *testing.T, names ...string) {
	t.Helper()
	synctest.Wait()
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if running := slices.Sorted(slices.Values(tr.running)); !slices.Equal(running, names) {
		t.Errorf("%q run, want %q", running, names)
	}
}

// serve runs a singleton until the test ends or stop is called. It returns once the node holds the
// id or waits for it.
func serve(t *testing.T, node highlander.Cluster, id string, child highlander.Service) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var served sync.WaitGroup
	served.Go(func() {
		wantError(t, highlander.Wrap(node, highlander.ChildSpec{ID: id, Service: child}).Serve(ctx), highlander.ErrShutdown)
	})
	stop = func() {
		cancel()
		served.Wait()
	}
	t.Cleanup(stop)
	synctest.Wait()
	return stop
}

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("the error is %v, want %v", got, want)
	}
}
