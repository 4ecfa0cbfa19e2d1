package store_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/store"
	"highlander/store/storetest"
)

// bubble is a server and its nodes in virtual time.
type bubble struct {
	*testing.T
	server *storetest.Server
	clock  func() time.Duration
	log    bytes.Buffer // to be read when the nodes are closed
	logger *slog.Logger // of all nodes
}

// inBubble runs a test in virtual time.
func inBubble(t *testing.T, test func(b *bubble)) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		b := &bubble{T: t, server: storetest.NewServer(), clock: func() time.Duration { return time.Hour + time.Since(start) }}
		b.logger = slog.New(slog.NewTextHandler(&b.log, nil))
		test(b)
	})
}

// node opens a node, which is closed at the end of the test.
func (b *bubble) node(name string) *store.Cluster {
	b.Helper()
	return b.nodeWith(name, b.server.Open())
}

func (b *bubble) nodeWith(name string, client store.Store) *store.Cluster {
	b.Helper()
	c, err := store.New(client, store.Options{Name: name, Clock: b.clock, Logger: b.logger})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = c.Close() })
	return c
}

func (b *bubble) acquire(c *store.Cluster, id string) highlander.Lease {
	b.Helper()
	l, err := c.Acquire(b.Context(), id, highlander.AcquireOptions{})
	if err != nil {
		b.Fatal(err)
	}
	return l
}

// The clock of a virtual machine stands still while its host pauses it.
func TestLeaseHasRunOutWhenAPausedNodeHearsOfTheNext(t *testing.T) {
	inBubble(t, func(b *bubble) {
		var paused atomic.Int64
		clock := func() time.Duration {
			if at := paused.Load(); at > 0 {
				return time.Duration(at)
			}
			return b.clock()
		}
		a, err := store.New(b.server.Open(), store.Options{Name: "a", Clock: clock, Logger: b.logger})
		if err != nil {
			t.Fatal(err)
		}
		defer a.Close()
		lease := b.acquire(a, "id")
		time.Sleep(time.Second)
		paused.Store(int64(b.clock()))
		b.acquire(b.node("b"), "id")
		<-lease.Done()
		if left := time.Until(lease.Expires()); !errors.Is(lease.Err(), highlander.ErrConflict) || left > 0 {
			t.Errorf("the lease ended with %v, and its child may run for another %v", lease.Err(), left)
		}
	})
}

// provable is a client of a process whose death the others can prove.
type provable struct {
	*storetest.Client
	process string
	dead    map[string]chan struct{} // by process, closed when it is dead; not of those whose death cannot be proved
}

func (p provable) Process() string { return p.process }

func (p provable) AwaitDeath(ctx context.Context, process string) error {
	dead, provable := p.dead[process]
	if !provable {
		return errors.New("the process ended before")
	}
	select {
	case <-dead:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func TestLeaseOfADeadProcessIsFreeAtOnce(t *testing.T) {
	inBubble(t, func(b *bubble) {
		dead := map[string]chan struct{}{"1": make(chan struct{}), "2": make(chan struct{})}
		client := b.server.Open()
		b.acquire(b.nodeWith("a", provable{client, "1", dead}), "id")
		other := b.nodeWith("b", provable{b.server.Open(), "2", dead})
		b.acquire(other, "other id")
		client.CutSend()
		died := time.Now()
		close(dead["1"])
		b.acquire(other, "id")
		if took := time.Since(died); took > time.Second {
			t.Errorf("it took %v to get the lease of a dead process", took)
		}
	})
}

// As after a crash of all nodes.
func TestDeathThatCannotBeProvedDoesNotHideTheNextOne(t *testing.T) {
	inBubble(t, func(b *bubble) {
		dead := map[string]chan struct{}{"1": make(chan struct{}), "3": make(chan struct{})}
		clients := map[string]*storetest.Client{}
		nodes := map[string]*store.Cluster{}
		for _, name := range []string{"1", "2", "3"} { // each waits for the death of the next one
			clients[name] = b.server.Open()
			nodes[name] = b.nodeWith(name, provable{clients[name], name, dead})
			b.acquire(nodes[name], "id of "+name)
		}
		clients["2"].CutSend()
		synctest.Wait() // node 1 has found that it cannot prove the death of node 2
		clients["3"].CutSend()
		died := time.Now()
		close(dead["3"])
		b.acquire(nodes["1"], "id of 3")
		if took := time.Since(died); took > time.Second {
			t.Errorf("it took %v to get the lease of a dead process", took)
		}
	})
}

// After a crash of all nodes, each of the new ones finds out about other sessions that their
// deaths cannot be proved. None may rely on a node that does not know that it has to watch.
func TestHolderIsWatchedBesideSessionsWhoseDeathCannotBeProved(t *testing.T) {
	for crashed := range 7 {
		inBubble(t, func(b *bubble) {
			dead := map[string]chan struct{}{"a": make(chan struct{}), "b": make(chan struct{}), "c": make(chan struct{})}
			for i := range crashed {
				name, client := "x"+strconv.Itoa(i), b.server.Open()
				b.acquire(b.nodeWith(name, provable{client, name, nil}), "id of "+name)
				client.CutSend()
			}
			holder := b.server.Open()
			b.acquire(b.nodeWith("a", provable{holder, "a", dead}), "id")
			acquired := make(chan error, 2)
			for _, name := range []string{"b", "c"} {
				standby := b.nodeWith(name, provable{b.server.Open(), name, dead})
				go func() {
					_, err := standby.Acquire(b.Context(), "id", highlander.AcquireOptions{})
					acquired <- err
				}()
				time.Sleep(time.Second)
			}

			holder.CutSend()
			died := time.Now()
			close(dead["a"])
			if err := <-acquired; err != nil || time.Since(died) > time.Second {
				b.Errorf("beside %d crashed nodes, Acquire returned %v after %v", crashed, err, time.Since(died))
			}
		})
	}
}

func TestDeathOfAnOutlivedProcessFreesNothing(t *testing.T) {
	inBubble(t, func(b *bubble) {
		dead := make(chan struct{})
		close(dead)
		processes := map[string]chan struct{}{"1": dead}
		a, err := store.New(provable{b.server.Open(), "1", processes}, store.Options{Name: "a", Clock: b.clock, Logger: b.logger, WithoutProof: true})
		if err != nil {
			t.Fatal(err)
		}
		defer a.Close()
		lease := b.acquire(a, "id")
		b.acquire(b.nodeWith("b", provable{b.server.Open(), "2", processes}), "other id")
		select {
		case <-lease.Done():
			t.Errorf("the lease has ended with %v", lease.Err())
		case <-time.After(time.Minute):
		}
	})
}

func TestGuardEndsTheSessionOfADeadNode(t *testing.T) {
	inBubble(t, func(b *bubble) {
		client := b.server.Open()
		a, next := b.nodeWith("a", client), b.node("b")
		b.acquire(a, "id")
		client.CutSend() // as it is dead
		began := time.Now()
		go func() {
			synctest.Wait() // b waits for the id
			if err := store.EndNode(b.Context(), b.server.Open(), a.Node()); err != nil {
				b.Error(err)
			}
		}()
		b.acquire(next, "id")
		if took := time.Since(began); took >= store.DefaultTTL/4 {
			b.Errorf("b has the id after %v, as if nobody had ended the session of a", took)
		}
	})
}

func TestErrorOfTheServerReachesPeople(t *testing.T) {
	inBubble(t, func(b *bubble) {
		a := b.node("a")
		refused := errors.New("user app may not write to leases")
		allow := b.server.Refuse(refused)
		if _, err := a.Holders(b.Context()); !errors.Is(err, refused) {
			b.Errorf("Holders returns %v, want what the server said", err)
		}
		time.AfterFunc(50*time.Second, allow)
		b.acquire(a, "id")
		a.Close()
		log := b.log.String()
		if n := strings.Count(log, "level=WARN"); n != 1 || !strings.Contains(log, refused.Error()) {
			b.Errorf("the log has %d warnings, want one with the error:\n%s", n, log)
		}
		if !strings.Contains(log, "available again") {
			b.Errorf("the log does not say that the server works again:\n%s", log)
		}
	})
}

// shortWatch is a client whose Watch ends as soon as it has told of all records, as
// that of a proxy does that cuts streams.
type shortWatch struct {
	*storetest.Client
	watches atomic.Int64
}

func (s *shortWatch) Watch(ctx context.Context, tell func(store.Changes)) error {
	s.watches.Add(1)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	_ = s.Client.Watch(ctx, func(changes store.Changes) { tell(changes); cancel() })
	return errors.New("the stream was cut")
}

func TestWatchThatEndsAtOnceIsNotBegunInAHurry(t *testing.T) {
	inBubble(t, func(b *bubble) {
		client := &shortWatch{Client: b.server.Open()}
		a := b.nodeWith("a", client)
		if err := b.acquire(a, "id").Release(b.Context()); err != nil { // a holder does hurry
			b.Fatal(err)
		}
		time.Sleep(time.Minute)
		if n := client.watches.Load(); n > 180 { // the jitter may halve each pause of 750 ms
			b.Errorf("%d watches have begun in a minute", n)
		}
	})
}

func TestSilentServerIsLogged(t *testing.T) {
	inBubble(t, func(b *bubble) {
		a := b.node("a")
		time.Sleep(time.Minute) // before the first call, nothing is asked of the server
		resume := b.server.Hang()
		time.AfterFunc(50*time.Second, resume)
		b.acquire(a, "id")
		a.Close()
		log := b.log.String()
		if strings.Count(log, "level=WARN") != 1 || !strings.Contains(log, "does not answer") || !strings.Contains(log, "available again") {
			b.Errorf("the log does not have one warning that the server is silent, and its end:\n%s", log)
		}
	})
}

func TestLateFirstCallIsNoOutage(t *testing.T) {
	inBubble(t, func(b *bubble) {
		a := b.node("a")
		time.Sleep(time.Minute)
		b.acquire(a, "id")
		a.Close()
		if log := b.log.String(); log != "" {
			b.Errorf("the log of a healthy server has\n%s", log)
		}
	})
}

func TestOnlyADeadNodeIsLoggedAsGivenUp(t *testing.T) {
	inBubble(t, func(b *bubble) {
		client := b.server.Open()
		a, other := b.nodeWith("a", client), b.node("b")
		b.acquire(a, "id")
		b.acquire(other, "other id")
		resume := b.server.Hang()
		time.Sleep(time.Minute)
		resume()
		time.Sleep(time.Minute)
		client.CutSend() // as it is dead
		time.Sleep(time.Minute)
		a.Close()
		other.Close()
		log := b.log.String()
		if strings.Count(log, "given up") != 1 || !strings.Contains(log, "given up; freeing its leases\" node="+other.Node()+" peer="+a.Node()) {
			b.Errorf("the log does not say once that a is given up:\n%s", log)
		}
	})
}

func TestCloseSaysThatOthersHaveToWait(t *testing.T) {
	inBubble(t, func(b *bubble) {
		a := b.node("a")
		lease := b.acquire(a, "id")
		defer b.server.Hang()()
		err := a.Close()
		if err == nil || !strings.Contains(err.Error(), "others have to wait") {
			b.Errorf("Close returns %v while the server hangs", err)
		}
		if !errors.Is(lease.Err(), highlander.ErrClosed) {
			b.Errorf("the lease ends with %v", lease.Err())
		}
	})
}

func TestLeaseThatCloseEndsHasExpired(t *testing.T) {
	inBubble(t, func(b *bubble) {
		a := b.node("a")
		lease := b.acquire(a, "id")
		a.Close()
		if left := time.Until(lease.Expires()); left > 0 {
			b.Errorf("the next node may start, and the lease lasts for another %v", left)
		}
	})
}

func TestHoldersFailsWhileTheServerIsSilent(t *testing.T) {
	inBubble(t, func(b *bubble) {
		defer b.server.Hang()()
		begin := time.Now()
		_, err := b.node("observer").Holders(b.Context())
		if took := time.Since(begin); err == nil || took > 3*store.DefaultTTL {
			b.Errorf("after %v the error is %v", took, err)
		}
	})
}

func TestStatusWritesNothing(t *testing.T) {
	inBubble(t, func(b *bubble) {
		observer := b.node("observer")
		if _, err := observer.Lookup(b.Context(), "id"); !errors.Is(err, highlander.ErrNotHeld) {
			b.Errorf("Lookup returns %v", err)
		}
		time.Sleep(time.Minute)
		observer.Close()
		b.server.Edit(func(values map[string]string) {
			if len(values) > 0 {
				b.Errorf("a node that acquires nothing has written %v", values)
			}
		})
	})
}

// Only the race detector can fail this test: a caller that has given up must not read the
// answer that comes later.
func TestLateAnswerIsNotReadByItsCaller(t *testing.T) {
	server := storetest.NewServer()
	c, err := store.New(server.Open(), store.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Acquire(t.Context(), "id", highlander.AcquireOptions{}); err != nil {
		t.Fatal(err)
	}
	for range 20 {
		resume := server.Hang()
		server.Refuse(errors.New("the watch has ended"))()
		time.Sleep(time.Millisecond) // the node begins another one
		time.AfterFunc(4*time.Millisecond, resume)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Millisecond)
		_, _ = c.Holders(ctx)
		_, _ = c.Members(ctx)
		_, _ = c.Lookup(ctx, "id")
		time.Sleep(4 * time.Millisecond)
		cancel()
	}
}

func TestBadInputIsRefusedInOneLine(t *testing.T) {
	for want, options := range map[string]store.Options{
		"Options.TTL is 500ms; 1s to 10m0s are allowed":                          {TTL: 500 * time.Millisecond},
		`Options.Name "a b": '#', spaces and control characters are not allowed`: {Name: "a b"},
	} {
		if _, err := store.New(storetest.NewServer().Open(), options); err == nil || err.Error() != want {
			t.Errorf("New(%+v) returns %q, want %q", options, err, want)
		}
	}
	c, err := store.New(storetest.NewServer().Open(), store.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, err = c.Acquire(context.Background(), "id", highlander.AcquireOptions{StopWithin: 7 * time.Second})
	want := `acquire "id": AcquireOptions.StopWithin: 7s to stop do not fit into a TTL of 12s: at most half of it, less 100ms, which is 5.9s; a TTL of 15s is needed`
	if err == nil || err.Error() != want {
		t.Errorf("Acquire returns %q, want %q", err, want)
	}
}
