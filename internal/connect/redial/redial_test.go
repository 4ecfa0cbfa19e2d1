package redial_test

import (
	"errors"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/connect/redial"
	"highlander/internal/test/endpoint"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

func TestMain(m *testing.M) {
	endpoint.UseResolver()
	os.Exit(m.Run())
}

func TestDialFollowsAName(t *testing.T) {
	suite.NeedCI(t)
	e := endpoint.New(t, servers.FreeAddr()) // the endpoint accepts a dial even without a server
	e.Vanish()

	var moving sync.WaitGroup
	t.Cleanup(moving.Wait)
	moving.Go(func() {
		for e.Lookups() == 0 && retry.Sleep(t.Context(), time.Millisecond) {
		}
		e.Move()
	})
	conn, err := redial.Dial(t.Context(), "tcp", e.Addr)
	suite.Must(t, err)
	suite.Must(t, conn.Close())
}

func TestUnreachableIsANetworkError(t *testing.T) {
	cause := errors.New("no answer")
	err := redial.Unreachable(cause)
	if _, ok := errors.AsType[net.Error](err); !ok || !errors.Is(err, cause) || err.Error() != "no answer" {
		t.Errorf("got %#v", err)
	}
}
