package etcd_test

import (
	"context"
	"net"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"highlander/store"
)

// emptyServer has no keys and one member.
type emptyServer struct {
	etcdserverpb.UnimplementedKVServer
	etcdserverpb.UnimplementedClusterServer

	clusterID uint64
	member    string
}

func (s *emptyServer) Range(context.Context, *etcdserverpb.RangeRequest) (*etcdserverpb.RangeResponse, error) {
	return &etcdserverpb.RangeResponse{Header: &etcdserverpb.ResponseHeader{ClusterId: s.clusterID, Revision: 1}}, nil
}

func (s *emptyServer) MemberList(context.Context, *etcdserverpb.MemberListRequest) (*etcdserverpb.MemberListResponse, error) {
	return &etcdserverpb.MemberListResponse{Members: []*etcdserverpb.Member{{Name: s.member}}}, nil
}

func TestOnlyKineIsRefused(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		server  *emptyServer
		refused bool
	}{
		"kine":                       {&emptyServer{member: "kine"}, true},
		"etcd on a host called kine": {&emptyServer{clusterID: 1, member: "kine"}, false},
		"another substitute":         {&emptyServer{member: "other"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			must(t, err)
			server := grpc.NewServer()
			etcdserverpb.RegisterKVServer(server, test.server)
			etcdserverpb.RegisterClusterServer(server, test.server)
			go func() { _ = server.Serve(listener) }() // it ends with Stop
			defer server.Stop()

			s := openStore(t, "etcd://"+listener.Addr().String())
			defer func() { must(t, s.Close()) }()
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			hasRead := false
			for err == nil && !hasRead { // a Watch returns nil when it leaves a member that is slow
				err = s.Watch(ctx, func(store.Changes) {
					hasRead = true
					cancel()
				})
			}
			pointsToKubernetes := err != nil && strings.Contains(err.Error(), "use kubernetes://")
			if pointsToKubernetes != test.refused || hasRead == test.refused {
				t.Errorf("Watch has read the records: %v, and returns: %v", hasRead, err)
			}
		})
	}
}
