package gossip_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander"
	"highlander/gossip"
	"highlander/gossip/internal/coordinator"
	"highlander/internal/base/retry"
)

// awaitStatus waits until a node reports a status of id that is ok.
func awaitStatus(t *testing.T, c *gossip.Cluster, id string, ok func(highlander.IDStatus) bool) highlander.IDStatus {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var last highlander.Report
	for ctx.Err() == nil {
		last, _ = c.Inspect(ctx)
		for _, status := range last.IDs {
			if status.ID == id && ok(status) {
				return status
			}
		}
		retry.Sleep(ctx, 5*time.Millisecond)
	}
	t.Fatalf("the report is still %+v", last)
	return highlander.IDStatus{}
}

func isVacant(s highlander.IDStatus) bool { return s.State == highlander.IDVacant }

func TestProcessThatIsNoMemberInspectsSendsAndForgets(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.cluster(3)
	ctx, outside := t.Context(), gossip.Config{Join: addrsOf(nodes)}

	l := acquire(t, nodes[2], "mailer")
	if err := l.Save(ctx, []byte("cursor")); err != nil {
		t.Fatal(err)
	}
	for _, message := range []string{"run", "run", "pause"} {
		if err := gossip.Send(ctx, outside, "mailer", message); err != nil {
			t.Fatal(err)
		}
		if got := receive(t, l.Messages(), "a message"); got != message {
			t.Errorf("received %q, want %q", got, message)
		}
	}
	if err := gossip.Forget(ctx, outside, "mailer"); !errors.Is(err, highlander.ErrHeld) {
		t.Errorf("Forget of a held id returns %v", err)
	}

	nodes[2].Crash()
	awaitStatus(t, nodes[1], "mailer", isVacant)
	report, err := gossip.Inspect(ctx, outside)
	if err != nil || len(report.IDs) != 1 {
		t.Fatalf("Inspect returns %+v, %v", report, err)
	}
	status := report.IDs[0]
	if end := status.History[0]; end.Node != nodes[2].Node() || end.Reason != highlander.ReasonDied || string(status.Checkpoint) != "cursor" {
		t.Errorf("the status is %+v", status)
	}

	if err := gossip.Send(ctx, outside, "mailer", "run"); !errors.Is(err, highlander.ErrNotHeld) {
		t.Errorf("Send to a vacant id returns %v", err)
	}
	if err := gossip.Forget(ctx, outside, "other"); !errors.Is(err, highlander.ErrUnknownID) {
		t.Errorf("Forget of an unknown id returns %v", err)
	}
	if err := gossip.Forget(ctx, outside, "mailer"); err != nil {
		t.Fatal(err)
	}
	if report, err = gossip.Inspect(ctx, outside); err != nil || len(report.IDs) != 0 {
		t.Errorf("after Forget, Inspect returns %+v, %v", report, err)
	}
}

func TestCheckpointAndHistorySurviveARollingRestart(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	ctx, c := t.Context(), w.join("n0")
	var saved string
	for i := range 3 {
		l := acquire(t, c, "poller")
		if data, err := l.Load(ctx); err != nil || string(data) != saved {
			t.Fatalf("node %d loads %q, %v; want %q", i, data, err, saved)
		}

		next := w.join(fmt.Sprint("n", i+1), c)
		w.see(2, c, next)
		saved = strings.Repeat(fmt.Sprint(i), highlander.MaxCheckpointLen)
		if err := l.Save(ctx, []byte(saved)); err != nil {
			t.Fatal(err)
		}
		l.SetCondition(highlander.Condition{Reason: highlander.ReasonMoved})
		_ = l.Release(ctx)
		if err := l.Save(ctx, nil); !errors.Is(err, highlander.ErrLeaseLost) {
			t.Errorf("Save after Release returns %v", err)
		}
		_ = c.Close()
		c = next
	}

	awaitStatus(t, c, "poller", func(s highlander.IDStatus) bool {
		return isVacant(s) && len(s.History) == 3 && s.History[0].Reason == highlander.ReasonMoved
	})
}

func TestReportHasTheIDsOfAllPages(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.cluster(2)
	const count = 2*coordinator.PageSize + 1
	for i := range count {
		acquire(t, nodes[0], fmt.Sprint("id", i))
	}
	report, err := nodes[1].Inspect(t.Context())
	if err != nil || len(report.IDs) != count {
		t.Errorf("the report has %d ids, want %d: %v", len(report.IDs), count, err)
	}
}

func TestNodeWithAHigherPriorityPreempts(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	nodes := w.cluster(2)
	asked := make(chan struct{})
	first, err := nodes[0].Acquire(t.Context(), "id", highlander.AcquireOptions{OnMove: sync.OnceFunc(func() { close(asked) })})
	if err != nil {
		t.Fatal(err)
	}

	acquired := make(chan error, 1)
	go func() {
		placement := highlander.Placement{Priority: 7, PreemptAfter: time.Millisecond}
		_, err := nodes[1].Acquire(t.Context(), "id", highlander.AcquireOptions{Placement: placement})
		acquired <- err
	}()
	receive(t, asked, "the request to move")
	_ = first.Release(t.Context())
	if err := receive(t, acquired, "the lease"); err != nil {
		t.Fatal(err)
	}
	awaitStatus(t, nodes[0], "id", func(s highlander.IDStatus) bool { return s.Priority == 7 })
}

// A deploy may stop the old node as soon as the new one is ready, and nobody saves in between.
func TestNewNodeHasTheCheckpointsWhenJoinReturns(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*gossip.Cluster){
		"close": func(c *gossip.Cluster) { _ = c.Close() },
		"kill":  (*gossip.Cluster).Crash,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			ctx, c := t.Context(), w.join("n0")
			if err := acquire(t, c, "poller").Save(ctx, []byte("cursor")); err != nil {
				t.Fatal(err)
			}
			for i := 1; i <= 3; i++ {
				next := w.join(fmt.Sprint("n", i), c)
				stop(c)
				c = next
				if data, err := acquire(t, c, "poller").Load(ctx); err != nil || string(data) != "cursor" {
					t.Fatalf("node %d loads %q, %v", i, data, err)
				}
			}
		})
	}
}
