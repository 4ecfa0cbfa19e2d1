package mysql

import (
	"context"
	"database/sql"
	"fmt"

	"highlander/internal/hooks"
	"highlander/store"
)

// mysqlStore implements store.Store and [hooks.Prober].
type mysqlStore struct {
	*store.Poller
	source *source
}

func newStore(s *source, o store.Options) mysqlStore {
	return mysqlStore{store.NewPoller(s, o.PollInterval), s}
}

// Server implements [hooks.Prober]. It returns "", which turns probes off, in two cases. A member of a
// replication group needs no probes, because it refuses writes once it has left the group. And a node without
// a reserved connection has no connection that it could move to a new primary.
func (m mysqlStore) Server() string {
	server, pool := m.source.lastServer.Load(), m.source.pool
	if server == nil || pool.pinned.Load() || !pool.mayReserve() {
		return ""
	}
	return *server
}

func (m mysqlStore) Credential(context.Context) string { return m.source.pool.logins.readFiles() }

func (m mysqlStore) Probe(ctx context.Context, moveTo func(hooks.Answer) bool) error {
	return m.source.explain(m.source.pool.primary.Probe(ctx, func(conn *sql.Conn) (bool, error) {
		answer, err := m.ask(ctx, conn)
		return err == nil && moveTo(answer), markCause(err)
	}))
}

func (m mysqlStore) ask(ctx context.Context, conn *sql.Conn) (answer hooks.Answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, m.source.ttl)
	defer cancel()

	// Detect the dialect again, because a new primary may run another release or another product.
	d, err := detectDialect(ctx, conn)
	if err == nil {
		answer.Server, err = d.identify(ctx, conn)
	}
	if err != nil {
		return answer, err
	}

	rows, err := queryRows(ctx, conn, fmt.Sprintf("select %s record_key, value from %v where %s", d.readHint, m.source.table, isSession+noLimit))
	answer.Sessions = map[string]string{}
	for _, row := range rows {
		answer.Sessions[row[0]] = row[1]
	}
	if isMissingTable(err) {
		return answer, nil
	}
	return answer, err
}
