package redis

import (
	"cmp"
	"context"
	_ "embed"
	"strings"
	"sync"

	"highlander/internal/connect/redial"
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
		_, password, _ = read(ctx) // on an error, the login fails too and reports it
	}
	return password
}

// Probe implements [hooks.Prober]. A subscription and its pool cost two logins, so Probe opens them only if
// the node moves to the new primary.
func (s *redisStore) Probe(ctx context.Context, moveTo func(hooks.Answer) bool) error {
	var running sync.WaitGroup
	defer running.Wait()
	answer, err := redial.HedgeLogin(ctx, &running, s.identify, func(hooks.Answer) {})
	if err != nil || !moveTo(answer) {
		return s.explain(err)
	}

	ctx, cancel := context.WithTimeout(ctx, redial.Limit)
	defer cancel()
	return s.subscriptions.Probe(ctx, func(sub *subscription) (bool, error) {
		if sub.pool.isProgramClient() { // all its idle connections lead to the former primary
			sub.pool.isMixed.Store(true)
			sub.pool.closeOutdated(ctx, s.hash, false)
		}
		return true, nil
	})
}

// identify asks the server for its run id and its sessions. It creates a new client with the node's options,
// because the pool would reuse an old connection.
func (s *redisStore) identify(ctx context.Context, progress *redial.Progress) (hooks.Answer, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	o := *s.source.standalone()
	o.Dialer = closingWith(ctx, o.Dialer)
	o.DialTimeout, o.ReadTimeout, o.WriteTimeout = redial.Limit, redial.Limit, redial.Limit
	o.MaxRetries, o.DialerRetries, o.MinIdleConns, o.PipelinePoolSize = -1, 1, 0, -1 // a single connection
	o.DisableIdentity, o.MaintNotificationsConfig = true, withoutMaintenance()
	o.Limiter, o.PushNotificationProcessor = nil, nil // these have state, which belongs to the program's client
	client := newClient(&o)
	defer func() { _ = client.Close() }()

	progress.Waiting(loginPatience)
	reply, err := probeScript.Eval(ctx, client, []string{s.hash}, strings.TrimSuffix(s.Server(), unnamed), store.SessionPrefix).StringSlice()
	if err != nil {
		return hooks.Answer{}, s.source.explainLogin(o.Addr, err)
	}
	answer := hooks.Answer{Server: cmp.Or(reply[0], unnamed), Sessions: map[string]string{}}
	for i := 2; i < len(reply); i += 2 {
		answer.Sessions[reply[i-1]] = parseRecord(reply[i-1], reply[i]).Value
	}
	return answer, nil
}
