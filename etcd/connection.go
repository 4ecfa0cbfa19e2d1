package etcd

import (
	"context"
	"errors"
	"reflect"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"highlander/internal/connect/smallfile"
)

// connection leads to one member, and is not used again after it breaks. A client with several
// endpoints would spread its requests over all members, including one that hangs.
type connection struct {
	clientv3.KV
	watcher  clientv3.Watcher
	grpc     *grpc.ClientConn
	endpoint string
	release  func() // frees the resources; it is called once

	// These are set when the connection is put to use.
	life context.Context // done when the connection has ended
	end  context.CancelFunc
}

// dialer makes connections. They send nothing before their first request.
type dialer interface {
	endpoints() []string
	dial(endpoint string) (*connection, error)
}

// urlDialer connects as a URL says.
type urlDialer struct {
	urls    []string
	tls     *smallfile.TLSSource // nil without TLS
	options []grpc.DialOption
}

func (d *urlDialer) endpoints() []string { return d.urls }

func (d *urlDialer) dial(endpoint string) (_ *connection, err error) {
	config := clientv3.Config{
		Endpoints:   []string{endpoint},
		DialOptions: d.options,
		Logger:      zap.NewNop(), // what matters is in the errors
	}
	if d.tls != nil {
		if config.TLS, err = d.tls.Config(); err != nil {
			return nil, err
		}
	}
	client, err := clientv3.New(config)
	if err != nil {
		return nil, err
	}
	release := func() { _ = client.Close() } // nothing is left to send
	return &connection{KV: client.KV, watcher: client.Watcher, grpc: client.ActiveConnection(), endpoint: endpoint, release: release}, nil
}

// clientDialer connects with the settings and the credentials of a program's client.
type clientDialer struct{ client *clientv3.Client }

func (d clientDialer) endpoints() []string { return d.client.Endpoints() }

func (d clientDialer) dial(endpoint string) (*connection, error) {
	if d.client.Ctx().Err() != nil {
		return nil, errors.New("the etcd client is closed")
	}
	shared := d.client.ActiveConnection() // the client logs in through it
	shared.ResetConnectBackoff()          // gRPC may otherwise wait for two minutes
	if d.isWrapped() {
		return &connection{KV: d.client.KV, watcher: d.client.Watcher, grpc: shared, endpoint: endpoint, release: func() {}}, nil
	}

	conn, err := d.client.Dial(endpoint)
	if err != nil {
		return nil, err
	}
	watcher := clientv3.NewWatchFromWatchClient(etcdserverpb.NewWatchClient(conn), d.client)
	return &connection{
		KV:       clientv3.NewKVFromKVClient(etcdserverpb.NewKVClient(conn), d.client),
		watcher:  watcher,
		grpc:     conn,
		endpoint: endpoint,
		release:  func() { _, _ = watcher.Close(), conn.Close() }, // nothing is left to send
	}, nil
}

// isWrapped reports whether the program has replaced the KV or the Watcher of its client, as with
// package namespace. Requests that bypassed them might reach other keys.
func (d clientDialer) isWrapped() bool {
	return reflect.TypeOf(d.client.KV) != reflect.TypeOf(clientv3.NewKV(d.client)) ||
		reflect.TypeOf(d.client.Watcher) != reflect.TypeOf(clientv3.NewWatcher(d.client))
}

// probe returns nil if the member works. A linearizable read is answered only by a member that has
// a leader and has applied all writes. A ping is also answered during a defragmentation.
//
// Unlike the requests of clientv3, it fails with the cause if the connection cannot be made.
func (c *connection) probe(ctx context.Context, key string) error {
	request := &etcdserverpb.RangeRequest{Key: []byte(key), CountOnly: true}
	_, err := etcdserverpb.NewKVClient(c.grpc).Range(clientv3.WithRequireLeader(ctx), request, withoutLogin{})

	// The member checks the credentials only after it has caught up.
	if cause := rpctypes.Error(err); isTokenError(cause) || errors.Is(cause, rpctypes.ErrPermissionDenied) {
		return nil
	}
	return err
}

// bind returns a context that also ends with the connection.
func (c *connection) bind(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx)) // a member without a leader would be silent
	stop := context.AfterFunc(c.life, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

func (c *connection) hasEnded() bool { return c.life.Err() != nil }
