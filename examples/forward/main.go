// Command forward is an HTTP service of which one runs: it counts, and a second one would
// count twice. Every replica takes requests and forwards them to it.
//
// At a take-over requests wait for some milliseconds, and those that were being answered
// are sent again if they may be repeated. The count is in memory here, and begins anew.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"highlander"
	"highlander/gossip"
)

func main() {
	public := flag.String("public", "127.0.0.1:8080", "where this replica takes requests")
	private := flag.String("private", "127.0.0.1:8081", "where it serves, if it is the one")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	cluster, err := gossip.Join(ctx, gossip.Config{})
	if err != nil {
		log.Fatal(err)
	}
	front := &httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "counter" },
		Transport: highlander.RoundTripper(cluster, "counter"),
	}
	server := &http.Server{Addr: *public, Handler: front}
	go func() {
		if err := server.ListenAndServe(); err != http.ErrServerClosed {
			log.Fatal(err)
		}
	}()

	counter := highlander.ServiceFunc(func(ctx context.Context) error { return serve(ctx, *private) })
	one := highlander.Wrap(cluster, highlander.ChildSpec{ID: "counter", Meta: *private, Service: counter}, highlander.WithBackoff(30*time.Second))
	err = one.Serve(ctx)
	if errors.Is(err, highlander.ErrOverrun) {
		log.Fatal(err) // at once, because the child is still running
	}
	closing, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	_ = server.Shutdown(closing) // before Close: requests still look for the next child
	cancel()
	cluster.Close()
	if !errors.Is(err, highlander.ErrShutdown) {
		log.Fatal(err)
	}
}

// serve is the child.
func serve(ctx context.Context, addr string) error {
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	var count atomic.Int64
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, "request %d, answered by process %d\n", count.Add(1), os.Getpid())
	})}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(ln) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done(): // the next child starts when this one has returned
		defer server.Close() // on requests that take longer
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
		defer cancel()
		return server.Shutdown(ctx)
	}
}
