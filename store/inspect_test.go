package store_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander"
	"highlander/internal/base/retry"
	"highlander/store"
	"highlander/store/storetest"
)

// inspect asks a node that has just started, as highlander status does.
func (b *bubble) inspect() highlander.Report {
	b.Helper()
	report, err := b.node("observer").Inspect(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	return report
}

// summary returns the state of the only id, and its history.
func summary(report highlander.Report) string {
	if len(report.IDs) != 1 {
		return fmt.Sprint(len(report.IDs), " ids")
	}
	text := string(report.IDs[0].State)
	for _, end := range report.IDs[0].History {
		host, _, _ := strings.Cut(end.Node, "#")
		text += fmt.Sprintf(", %s %s", host, end.Reason)
	}
	return text
}

func (b *bubble) expectSummary(want string) highlander.Report {
	b.Helper()
	report := b.inspect()
	if got := summary(report); got != want {
		b.Fatalf("the report shows %q, want %q", got, want)
	}
	return report
}

func (b *bubble) release(l highlander.Lease, condition highlander.Condition) {
	b.Helper()
	l.SetCondition(condition)
	if err := l.Release(b.Context()); err != nil {
		b.Fatal(err)
	}
}

func TestOutageThatNobodyWatchedIsReported(t *testing.T) {
	inBubble(t, func(b *bubble) {
		client := b.server.Open()
		b.acquire(b.nodeWith("m1", client), "mailer")
		time.Sleep(time.Minute)
		client.CutSend()
		died := time.Now()
		time.Sleep(10 * time.Minute)

		report := b.expectSummary("vacant, m1 died")
		if at := report.IDs[0].History[0].Time; died.Sub(at).Abs() > time.Second || len(report.Members) > 0 {
			b.Errorf("it died at %v, and the report has %+v", died, report)
		}

		b.acquire(b.node("m2"), "mailer")
		b.expectSummary("running, m1 died")
	})
}

func TestDeathThatAGuardReportsHasItsOwnTime(t *testing.T) {
	inBubble(t, func(b *bubble) {
		client := b.server.Open()
		a := b.nodeWith("a", client)
		b.acquire(a, "x")
		client.CutSend()
		time.Sleep(900 * time.Millisecond)
		died := time.Now()
		if err := store.EndNode(b.Context(), b.server.Open(), a.Node()); err != nil {
			b.Fatal(err)
		}
		if at := b.expectSummary("vacant, a died").IDs[0].History[0].Time; died.Sub(at).Abs() > time.Millisecond {
			b.Errorf("it died at %v, and the history says %v", died, at)
		}
	})
}

func TestHolderWhoseClockIsBehindIsNotReportedDead(t *testing.T) {
	inBubble(t, func(b *bubble) {
		beat := 0
		renew := func() {
			beat++
			b.server.Edit(func(values map[string]string) {
				values["id/x"] = `{"id":"x","token":5,"holder":"node/a-1"}`
				values["node/a-1"] = fmt.Sprintf(`{"node":"a#1","since":"1999-01-01T00:00:00Z","ttl_ms":12000,"beat":%d}`, beat)
			})
		}
		renew()
		time.AfterFunc(3*time.Second, renew)
		b.expectSummary("running")
	})
}

func TestHistoryKeepsTheLastReasons(t *testing.T) {
	inBubble(t, func(b *bubble) {
		for i, reason := range []highlander.Reason{"moved", "", "moved", "unhealthy", "finished", "failed"} {
			b.release(b.acquire(b.node(fmt.Sprint("n", i)), "x"), highlander.Condition{Reason: reason, Failures: i})
		}
		report := b.expectSummary("vacant, n5 failed, n4 finished, n3 unhealthy, n2 moved, n1 stopped")
		if failures := report.IDs[0].Failures; failures != 5 {
			b.Errorf("%d failures", failures)
		}
	})
}

func TestFinishedIDStaysFinishedWhenItsNodeDies(t *testing.T) {
	inBubble(t, func(b *bubble) {
		client := b.server.Open()
		lease := b.acquire(b.nodeWith("a", client), "x")
		lease.SetCondition(highlander.Condition{Reason: highlander.ReasonFinished})
		time.Sleep(time.Second)
		b.expectSummary("finished")
		client.CutSend()
		time.Sleep(time.Minute)
		b.expectSummary("finished, a finished")
	})
}

func TestForgottenIDIsNotListedAndItsTokensGrow(t *testing.T) {
	inBubble(t, func(b *bubble) {
		b.server.Edit(func(values map[string]string) { values["id/x"] = `{"id":"x","token":9000000000000000}` })
		a, operator := b.node("a"), b.node("operator")
		lease := b.acquire(a, "x")
		if err := operator.Forget(b.Context(), "x"); !errors.Is(err, highlander.ErrHeld) {
			b.Errorf("Forget of a held id returns %v", err)
		}
		if err := operator.Forget(b.Context(), "y"); !errors.Is(err, highlander.ErrUnknownID) {
			b.Errorf("Forget of an unknown id returns %v", err)
		}

		b.release(lease, highlander.Condition{})
		time.Sleep(time.Second)
		if err := operator.Forget(b.Context(), "x"); err != nil {
			b.Fatal(err)
		}
		b.expectSummary("0 ids")
		if next := b.acquire(b.node("b"), "x"); next.Token() <= lease.Token() {
			b.Errorf("token %d follows %d", next.Token(), lease.Token())
		}
		b.expectSummary("running")
	})
}

func TestCheckpointAndMessagesReachTheNextHolder(t *testing.T) {
	inBubble(t, func(b *bubble) {
		data := []byte(strings.Repeat("\xff", highlander.MaxCheckpointLen))
		first := b.acquire(b.node("a"), "x")
		if err := first.Save(b.Context(), data); err != nil {
			b.Fatal(err)
		}
		b.release(first, highlander.Condition{})
		if err := first.Save(b.Context(), nil); !errors.Is(err, highlander.ErrLeaseLost) {
			b.Errorf("Save after Release returns %v", err)
		}

		next := b.acquire(b.node("b"), "x")
		loaded, err := next.Load(b.Context())
		if shown := b.inspect().IDs[0].Checkpoint; err != nil || string(loaded) != string(data) || string(shown) != string(data) {
			b.Errorf("%d bytes are loaded and %d shown: %v", len(loaded), len(shown), err)
		}

		for range 2 {
			if err := b.node("operator").Send(b.Context(), "x", "run"); err != nil {
				b.Fatal(err)
			}
			if message := <-next.Messages(); message != "run" {
				b.Errorf("the message is %q", message)
			}
		}
	})
}

func TestForgottenIDIsUnknown(t *testing.T) {
	inBubble(t, func(b *bubble) {
		a := b.node("a")
		b.release(b.acquire(a, "x"), highlander.Condition{})
		if err := a.Forget(b.Context(), "x"); err != nil {
			b.Fatal(err)
		}
		if err := a.Forget(b.Context(), "x"); !errors.Is(err, highlander.ErrUnknownID) {
			b.Errorf("the second Forget returns %v", err)
		}
	})
}

func TestOverlappingMessagesAreNotRepeated(t *testing.T) {
	inBubble(t, func(b *bubble) {
		a := b.node("a")
		messages := b.acquire(a, "x").Messages()
		ctx, cancel := context.WithTimeout(b.Context(), time.Second)
		defer cancel()

		var senders sync.WaitGroup
		for _, message := range []string{"first", "second"} {
			senders.Go(func() {
				if err := a.Send(ctx, "x", message); err != nil {
					b.Errorf("Send of %q returns %v", message, err)
				}
			})
			time.Sleep(5 * time.Millisecond)
		}
		senders.Wait()
		if len(messages) > 2 {
			b.Errorf("%d messages have arrived", len(messages))
		}
	})
}

// silentNodes returns the nodes that a report shows as silent.
func silentNodes(report highlander.Report) (nodes []string) {
	for _, m := range report.Members {
		if !m.SilentSince.IsZero() {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}

func TestServerThatHangsMakesNoNodeSilent(t *testing.T) {
	for _, count := range []int{1, 3} {
		for hang := 3500 * time.Millisecond; hang < 20*time.Second; hang += 1300 * time.Millisecond {
			t.Run(fmt.Sprint(count, " nodes for ", hang), func(t *testing.T) {
				inBubble(t, func(b *bubble) { b.hangWhileInspected(count, hang) })
			})
		}
	}
}

// hangWhileInspected hangs the server, and lets the nodes return one by one. A page and the first node
// inspect the cluster all the time.
func (b *bubble) hangWhileInspected(count int, hang time.Duration) {
	var clients []*storetest.Client
	var nodes []*store.Cluster
	for i := range count {
		clients = append(clients, b.server.Open())
		nodes = append(nodes, b.nodeWith(fmt.Sprint("web", i), clients[i]))
		lease := b.acquire(nodes[i], fmt.Sprint("id", i))
		if i == 2 { // a standby renews less often
			b.release(lease, highlander.Condition{})
		}
	}

	ctx, cancel := context.WithCancel(b.Context())
	var inspecting sync.WaitGroup
	for _, viewer := range []*store.Cluster{b.node("page"), nodes[0]} {
		inspecting.Go(func() {
			for ok := true; ok; ok = retry.Sleep(ctx, 100*time.Millisecond) {
				report, err := viewer.Inspect(ctx)
				if silent := silentNodes(report); err == nil && report.Pause.Cause == "" && len(silent) > 0 {
					b.Errorf("%s shows %v as silent at %v", viewer.Node(), silent, time.Now())
					return
				}
			}
		})
	}

	time.Sleep(10 * time.Second)
	resumes := []func(){b.server.Hang()}
	for _, client := range clients {
		resumes = append(resumes, client.CutSend())
	}
	time.Sleep(hang)
	for _, resume := range resumes {
		resume()
		time.Sleep(300 * time.Millisecond)
	}
	time.Sleep(10 * time.Second)
	cancel()
	inspecting.Wait()
}

func TestNodeThatDiesWhileTheServerHangsIsSilent(t *testing.T) {
	inBubble(t, func(b *bubble) {
		client, page := b.server.Open(), b.node("page")
		alive, dead := b.node("alive"), b.nodeWith("dead", client)
		b.acquire(alive, "x")
		b.acquire(dead, "y")
		if _, err := page.Inspect(b.Context()); err != nil {
			b.Fatal(err)
		}
		client.CutSend()
		resume := b.server.Hang()
		time.Sleep(8 * time.Second)
		resume()
		time.Sleep(100 * time.Millisecond)

		began := time.Now()
		report, err := page.Inspect(b.Context())
		if silent := silentNodes(report); err != nil || !slices.Equal(silent, []string{dead.Node()}) || time.Since(began) > 4*time.Second {
			b.Errorf("after %v, the silent nodes are %v (error: %v)", time.Since(began), silent, err)
		}
	})
}
