package redis

import (
	"cmp"
	"context"

	"github.com/redis/go-redis/v9"

	"highlander/internal/hooks"
)

// probeScript returns the run id, if ARGV[2] allows INFO, and the field ARGV[1]. It fails on a server that refuses
// writes. The field that it deletes never exists.
var probeScript = newScript(`redis.call('hdel', KEYS[1], '.none')
local info = ARGV[2] == '1' and redis.pcall('info', 'server')
return {type(info) == 'string' and string.match(info, 'run_id:(%w+)') or '', redis.call('hget', KEYS[1], ARGV[1]) or ''}`)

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
func (s *redisStore) Probe(ctx context.Context, key string, moveTo func(hooks.Answer) bool) error {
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
	mayCallInfo := s.Server() != unnamed // each refusal would be counted in ACL LOG
	if err := call(ctx, func() (err error) {
		defer func() { _ = client.Close() }()
		reply, err = probeScript.Eval(ctx, client, []string{s.hash}, key, mayCallInfo).StringSlice()
		return err
	}); err != nil {
		return s.explain(s.source.explainLogin(o.Addr, err))
	}

	if len(reply) != 2 || !moveTo(hooks.Answer{Server: cmp.Or(reply[0], unnamed), Value: parseRecord(key, reply[1]).Value}) {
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
