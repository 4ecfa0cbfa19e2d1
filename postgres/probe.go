package postgres

import (
	"context"
	"encoding/json"
	"fmt"

	"highlander/internal/hooks"
	"highlander/internal/stores/sqlstore"
)

// prober implements [hooks.Prober].
type prober struct {
	table     *table
	conns     *connections
	connector *connector // nil for a pool of database/sql
}

func (p prober) Server() string {
	server, _ := p.table.server.Load().(string)
	return server
}

func (p prober) Credential(ctx context.Context) (passwords string) {
	if p.connector == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, sqlstore.LoginTimeout)
	defer cancel()
	hosts, _ := p.connector.config(ctx) // on an error, the login fails too and reports it
	for _, host := range hosts {
		passwords += host.User + ":" + host.Password + "\n"
	}
	return passwords
}

func (p prober) Probe(ctx context.Context, moveTo func(hooks.Answer) bool) error {
	return explain(p.conns.primary.Probe(ctx, func(c conn) (bool, error) {
		answer, err := p.ask(ctx, c)
		return err == nil && moveTo(answer), markCause(err)
	}))
}

func (p prober) ask(ctx context.Context, c conn) (answer hooks.Answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, p.table.ttl)
	defer cancel()
	const identify = "select case current_setting('transaction_read_only') when 'off' then %s else 'standby' end"
	server, err := c.query(ctx, fmt.Sprintf(identify, p.table.sql("$identity")))
	if isRefusal(err) { // a new primary may hide its timeline, although the node's server does not
		server, err = c.query(ctx, fmt.Sprintf(identify, startIdentity))
	}
	if answer.Server = string(server); answer.Server == "standby" {
		return answer, errStandby
	}
	if answer.Server == "" { // there is no table, or the query has failed
		return answer, err
	}

	sessions, err := c.query(ctx, p.table.sql("select coalesce(json_object_agg(key, value)::text, '{}') from $schema.records where "+isSession))
	switch {
	case isMissing(err):
		return answer, nil
	case err != nil:
		return answer, err
	}
	err = json.Unmarshal(sessions, &answer.Sessions)
	return answer, err
}
