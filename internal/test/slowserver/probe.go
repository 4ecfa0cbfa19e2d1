package slowserver

import (
	"context"
	"maps"
	"testing"

	"highlander/internal/connect/servererr"
	"highlander/internal/hooks"
	"highlander/internal/test/netproxy"
	"highlander/internal/test/suite"
	"highlander/store"
)

// Pair is two writable servers of one kind.
type Pair struct {
	Old, New string                        // their addresses
	Open     func(addr string) store.Store // the test closes it

	// These functions reconfigure the old server. The test calls MakeReadOnly first.
	MakeReadOnly, RejectLogins func()

	DialsAfterMove bool // the store dials again after a move, as it does with a program's own Redis client
}

// TestProbes tests a store's implementation of [hooks.Prober].
func (p Pair) TestProbes(t *testing.T) {
	const key = store.SessionPrefix + "a"
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	defer cancel()
	proxy, err := netproxy.New(p.Old)
	suite.Must(t, err)
	defer proxy.Close()

	names := map[string]string{}
	for _, addr := range []string{p.Old, p.New} {
		s := p.Open(addr)
		read(ctx, t, s, key)
		suite.Must(t, s.Swap(ctx, store.Record{Key: key, Value: addr}, store.Record{Key: "id/a", Value: "x"}))
		read(ctx, t, s, key)
		names[addr] = s.(hooks.Prober).Server()
		suite.Must(t, s.Close())
	}

	s := p.Open(proxy.Addr())
	defer func() { suite.Must(t, s.Close()) }()
	probe := func(addr string, moves bool) (answer hooks.Answer, err error) {
		proxy.Redirect(addr)
		err = s.(hooks.Prober).Probe(ctx, func(a hooks.Answer) bool { answer = a; return moves })
		return answer, err
	}
	read(ctx, t, s, key)
	for _, step := range []struct {
		addr  string
		moves bool
	}{{p.Old, false}, {p.New, false}, {p.New, true}} {
		answer, err := probe(step.addr, step.moves)
		mayOmit := step.addr == p.Old && len(answer.Sessions) == 0
		hasSessions := mayOmit || maps.Equal(answer.Sessions, map[string]string{key: step.addr})
		if err != nil || answer.Server == "" || answer.Server != names[step.addr] || !hasSessions {
			t.Fatalf("%+v: got %+v and the error %v, want the server %q", step, answer, err, names[step.addr])
		}
	}

	if !p.DialsAfterMove {
		proxy.Redirect(p.Old)
	}
	if got := read(ctx, t, s, key); got != p.New {
		t.Errorf("after the move, the store reads the record of %s", got)
	}

	p.MakeReadOnly()
	if answer, err := probe(p.Old, true); err == nil || servererr.IsDenied(err) || answer.Server != "" {
		t.Errorf("a replica: got %+v and the error %v", answer, err)
	}
	p.RejectLogins()
	if _, err := probe(p.Old, true); !servererr.IsDenied(err) {
		t.Errorf("a wrong password: got the error %v", err)
	}
}

// read returns the value of a record in the first report of a new watch.
func read(ctx context.Context, t *testing.T, s store.Store, key string) (value string) {
	t.Helper()
	watching, stop := context.WithCancel(ctx)
	defer stop()
	err := s.Watch(watching, func(changes store.Changes) {
		for _, r := range changes.Records {
			if r.Key == key {
				value = r.Value
			}
		}
		stop()
	})
	if watching.Err() == nil || ctx.Err() != nil {
		t.Fatal(err)
	}
	return value
}
