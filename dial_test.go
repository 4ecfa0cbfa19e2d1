package highlander_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/highlandertest"
)

// serveHTTP runs an HTTP server as the child of a node. The server answers with the name of
// the node. crash closes the server and breaks its connections.
func serveHTTP(t *testing.T, c *highlandertest.Cluster, node string) (crash func()) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, node) })}
	service := highlander.ServiceFunc(func(ctx context.Context) error {
		go func() { _ = server.Serve(ln) }()
		<-ctx.Done()
		return nil
	})
	s := highlander.Wrap(c.Node(node), highlander.ChildSpec{ID: "web", Meta: ln.Addr().String(), Service: service})
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = s.Serve(ctx)
	}()
	crash = func() {
		_ = server.Close()
		_ = ln.Close()
		cancel()
		<-ended
	}
	t.Cleanup(crash)
	return crash
}

func TestRequestsFollowTheChild(t *testing.T) {
	t.Parallel()
	c := highlandertest.New()
	client := &http.Client{Transport: highlander.RoundTripper(c.Node("client"), "web")}
	get := func() string {
		answer, err := client.Get("http://web/")
		if err != nil {
			return err.Error()
		}
		defer answer.Body.Close()
		node, _ := io.ReadAll(answer.Body)
		return string(node)
	}
	answered := make(chan string)
	go func() { answered <- get() }() // nobody runs it yet
	crash := serveHTTP(t, c, "a")
	if got := <-answered; got != "a" {
		t.Errorf("the answer is %q, not that of a", got)
	}
	serveHTTP(t, c, "b")
	crash()
	if got := get(); got != "b" {
		t.Errorf("the answer is %q, not that of b", got)
	}
}

func TestRequestThatCrashesTheChildIsNotRepeatedForLong(t *testing.T) {
	t.Parallel()
	c := highlandertest.New()
	var crashes atomic.Int32
	child := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		crashes.Add(1)
		panic(http.ErrAbortHandler)
	}))
	defer child.Close()
	opts := highlander.AcquireOptions{Meta: child.Listener.Addr().String()}
	if _, err := c.Node("a").Acquire(t.Context(), "web", opts); err != nil {
		t.Fatal(err)
	}
	client := &http.Client{Transport: highlander.RoundTripper(c.Node("client"), "web")}
	if answer, err := client.Get("http://web/"); err == nil {
		_ = answer.Body.Close()
		t.Errorf("the answer is %s", answer.Status)
	}
	if n := crashes.Load(); n != 4 {
		t.Errorf("the request was sent %d times, want 4", n)
	}
}

func TestClientClosesItsIdleConnections(t *testing.T) {
	t.Parallel()
	c := highlandertest.New()
	serveHTTP(t, c, "a")
	client := &http.Client{Transport: highlander.RoundTripper(c.Node("client"), "web")}
	gotConn := func(conn httptrace.GotConnInfo) {
		if conn.Reused {
			t.Error("the idle connection is still open")
		}
	}
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{GotConn: gotConn})
	for range 2 {
		request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://web/", nil)
		answer, err := client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, answer.Body)
		_ = answer.Body.Close()
		client.CloseIdleConnections()
	}
}

func TestDialerGivesUpWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := highlander.Dialer(highlandertest.New().Node("a"), "nobody")(ctx, "tcp", "ignored:80")
		if !errors.Is(err, highlander.ErrNotHeld) {
			t.Errorf("the error is %v", err)
		}
	})
}

func TestDialerDoesNotWaitForAClosedCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, begin := highlandertest.New().Node("a"), time.Now()
		if err := node.Close(); err != nil {
			t.Fatal(err)
		}
		_, err := highlander.Dialer(node, "web")(t.Context(), "tcp", "")
		if took := time.Since(begin); !errors.Is(err, highlander.ErrClosed) || took > 0 {
			t.Errorf("after %v the error is %v", took, err)
		}
	})
}

// slowCluster answers no Lookup in time.
type slowCluster struct{ highlander.Cluster }

func (slowCluster) Lookup(ctx context.Context, _ string) (highlander.Holder, error) {
	<-ctx.Done()
	return highlander.Holder{}, ctx.Err()
}

func TestDialerSaysThatItsTimeIsUp(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if _, err := highlander.Dialer(slowCluster{}, "web")(ctx, "tcp", ""); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the error is %v, want DeadlineExceeded", err)
	}
}
