package etcd_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"highlander/etcd"
	"highlander/internal/test/proxytest"
	"highlander/store"
)

// swapError returns the error of one write, and closes the store.
func swapError(ctx context.Context, t *testing.T, s store.Store) error {
	t.Helper()
	defer func() { must(t, s.Close()) }()
	return s.Swap(ctx, store.Record{Key: "a", Value: "1"})
}

func TestErrorsNameTheProxy(t *testing.T) {
	proxytest.InEnvironment(t, []string{"https_proxy"}, func(p *proxytest.Proxy) {
		const remedy = "add etcd.test to NO_PROXY"
		for _, status := range []int{403, 407, 502} {
			p.Refuse("etcd.test", status)
			for _, url := range []string{"etcd://etcd.test", "etcds://etcd.test"} {
				p.Check(t, swapError(t.Context(), t, openStore(t, url)), fmt.Sprint("the proxy answers ", status), "https_proxy", remedy)
			}
		}

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		p.Hold(t, "silent.test", cancel)
		p.Check(t, swapError(ctx, t, openStore(t, "etcd://silent.test")), "no answer", "add silent.test to NO_PROXY")
	})
}

func TestErrorsNameAProxyThatIsDown(t *testing.T) {
	proxytest.InEnvironment(t, []string{"HTTPS_PROXY"}, func(p *proxytest.Proxy) {
		p.Close()
		p.Check(t, swapError(t.Context(), t, openStore(t, "etcd://a.test,b.test")), "add a.test,b.test to NO_PROXY")
	})
}

func TestAProgramsClientNamesOnlyAProxyThatItUses(t *testing.T) {
	proxytest.InEnvironment(t, []string{"HTTPS_PROXY"}, func(p *proxytest.Proxy) {
		failure := func(options ...grpc.DialOption) error {
			client, err := clientv3.New(clientv3.Config{Endpoints: []string{"etcd.test:2379"}, DialOptions: options, Logger: zap.NewNop()})
			must(t, err)
			defer func() { _ = client.Close() }()
			c, err := etcd.New(client, "")
			must(t, err)
			return swapError(t.Context(), t, c.Store())
		}
		p.Refuse("etcd.test", 403)
		p.Check(t, failure(), "the proxy answers 403", "NO_PROXY")

		err := failure(grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return nil, errors.New("no route") }))
		if err == nil || strings.Contains(err.Error(), "proxy") {
			t.Errorf("a client with its own dialer got %v, want an error without the proxy", err)
		}
	})
}

func TestADenialThroughAProxyIsTheServers(t *testing.T) {
	proxytest.InEnvironment(t, []string{"HTTPS_PROXY"}, func(p *proxytest.Proxy) {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		server := grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error { return rpctypes.ErrGRPCPermissionDenied }))
		go func() { _ = server.Serve(listener) }()
		defer server.Stop()
		p.Forward("etcd.test", listener.Addr().String())

		err = swapError(t.Context(), t, openStore(t, "etcd://etcd.test"))
		if !errors.Is(err, fs.ErrPermission) || strings.Contains(err.Error(), "proxy") {
			t.Errorf("got %v, want a denial of rights", err)
		}
	})
}
