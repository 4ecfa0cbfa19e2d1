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
	"highlander/internal/test/suite"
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

// sharedPort is a server that answers with the name of its node, whether or not that is the holder.
// acquire makes it the holder.
func sharedPort(t *testing.T, c *highlandertest.Cluster, node string) (acquire func() highlander.Lease) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, node) }))
	t.Cleanup(server.Close)
	return func() highlander.Lease {
		lease, err := c.Node(node).Acquire(t.Context(), "web", highlander.AcquireOptions{Meta: server.Listener.Addr().String()})
		suite.Must(t, err)
		return lease
	}
}

// beginGet sends a request, whose connection is busy until finish has returned the answer or the error.
func beginGet(ctx context.Context, transport http.RoundTripper) (finish func() string) {
	answer, err := transport.RoundTrip(httptest.NewRequestWithContext(ctx, http.MethodGet, "http://web/", nil)) //nolint:bodyclose // finish does
	return func() string {
		if err != nil {
			return err.Error()
		}
		defer func() { _ = answer.Body.Close() }()
		body, _ := io.ReadAll(answer.Body)
		return string(body)
	}
}

func TestRequestsLeaveAHolderWhoseServerGoesOn(t *testing.T) {
	t.Parallel()
	c := highlandertest.New()
	acquireOnA, acquireOnB := sharedPort(t, c, "a"), sharedPort(t, c, "b")
	transport := highlander.RoundTripper(c.Node("client"), "web")
	expect := func(finish func() string, want string) {
		t.Helper()
		if got := finish(); got != want {
			t.Errorf("the answer is %q, want %q", got, want)
		}
	}

	lease := acquireOnA()
	busy := beginGet(t.Context(), transport)
	expect(beginGet(t.Context(), transport), "a")
	suite.Must(t, lease.Release(t.Context()))
	lease = acquireOnB()
	expect(beginGet(t.Context(), transport), "b")
	expect(busy, "a")
	expect(beginGet(t.Context(), transport), "b")

	suite.Must(t, lease.Release(t.Context()))
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	expect(beginGet(ctx, transport), context.DeadlineExceeded.Error())
}

func TestRequestsKeepTheirConnectionWhileTheClusterIsSilent(t *testing.T) {
	t.Parallel()
	c := highlandertest.New()
	sharedPort(t, c, "a")()
	node := &struct{ highlander.Cluster }{}
	transport := highlander.RoundTripper(node, "web")
	for _, node.Cluster = range []highlander.Cluster{c.Node("client"), slowCluster{}} {
		if got := beginGet(t.Context(), transport)(); got != "a" {
			t.Errorf("with a %T, the answer is %q", node.Cluster, got)
		}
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
