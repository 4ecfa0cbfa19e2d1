package redis

import (
	"cmp"
	"context"
	_ "embed"
	"strings"

	"github.com/redis/go-redis/v9"

	"highlander/internal/hooks"
	"highlander/store"
)

var (
	//go:embed probe.lua
	probeText   string
	probeScript = newScript(probeText)
)

// unnamed is the name of a server that does not tell its run id.
const unnamed = "unnamed"

// Server implements [hooks.Prober]. Only a standalone server needs probes: a node keeps asking the Sentinels anyway,
// and a former primary of a Redis Cluster refuses writes.
func (s *redisStore) Server() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.source.standalone() == nil {
		return ""
	}
	return cmp.Or(s.target.run, unnamed)
}

// Credential implements [hooks.Prober].
func (s *redisStore) Credential(ctx context.Context) (password string) {
	if read := s.source.standalone().CredentialsProviderContext; read != nil {
		_, password, _ = read(ctx) // the login reports an error
	}
	return password
}

// Probe implements [hooks.Prober]. It asks with a client of its own, because a pool would use an old connection. A
// subscription and its pool cost two more logins, so it opens those only for a move.
func (s *redisStore) Probe(ctx context.Context, moveTo func(hooks.Answer) bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	o := s.source.standalone()
	patience := 2 * max(timeout, o.ReadTimeout)
	client := newClient(&redis.Options{
		Network: o.Network, Addr: o.Addr, Dialer: closingWith(ctx, o.Dialer), OnConnect: o.OnConnect, Protocol: o.Protocol, DB: o.DB,
		Username: o.Username, Password: o.Password, CredentialsProvider: o.CredentialsProvider,
		CredentialsProviderContext: o.CredentialsProviderContext, StreamingCredentialsProvider: o.StreamingCredentialsProvider,
		DialTimeout: patience, ReadTimeout: patience, MaxRetries: -1, DialerRetries: 1,
		DisableIdentity: true, MaintNotificationsConfig: withoutMaintenance(),
	})

	var reply []string
	run := strings.TrimSuffix(s.Server(), unnamed)
	if err := call(ctx, func() (err error) {
		defer func() { _ = client.Close() }()
		reply, err = probeScript.Eval(ctx, client, []string{s.hash}, run, store.SessionPrefix).StringSlice()
		return err
	}); err != nil {
		return s.explain(s.source.explainLogin(o.Addr, err))
	}

	answer := hooks.Answer{Server: cmp.Or(reply[0], unnamed), Sessions: map[string]string{}}
	for i := 2; i < len(reply); i += 2 {
		answer.Sessions[reply[i-1]] = parseRecord(reply[i-1], reply[i]).Value
	}
	if !moveTo(answer) {
		return nil
	}
	ctx, cancel = context.WithTimeout(ctx, 2*patience)
	defer cancel()
	return s.subscriptions.Probe(ctx, func(sub *subscription) (bool, error) {
		if sub.pool.isProgramClient() { // all its idle connections lead to the former primary
			sub.pool.isMixed.Store(true)
			sub.pool.closeOutdated(ctx, s.hash)
		}
		return true, nil
	})
}
