package postgres

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"highlander/internal/base/retry"
	"highlander/internal/connect/redial"
)

// When a process is killed, the kernel closes its connections, and the server notices
// at once. But the connections of a process that lives may end as well. So each process
// has a life connection, with an advisory lock that others wait for:
//
//   - Nothing is sent on it, not even keepalives: no time-out ends it, and there is
//     nothing that a firewall could answer with a reset.
//   - Only Close closes it, whatever happens to the other connections.
//   - It leads directly to the server: the end of a proxy would look like the end of
//     the process.
//
// A process is dead when the server has seen the client end the life connection and all
// others, and no administrator has ended a session meanwhile. PostgreSQL 15 and later
// count the end of a session before it disappears from pg_stat_activity.
const (
	describeSession = `select current_setting('server_version_num')::int, coalesce(host(inet_client_addr()), ''), coalesce(inet_client_port(), 0)`

	// How many sessions administrators have ended, and how many their clients have dropped.
	countEnds = `select array[sessions_killed, sessions_abandoned] from pg_stat_database where datname = current_database()`

	countConnections = `select count(*) from pg_stat_activity where application_name = $1 and datname = current_database()`

	// Those who wait take the lock shared, or each could take the other for the living process.
	isFree = `select case when pg_try_advisory_lock_shared($1) then pg_advisory_unlock_shared($1) else false end`

	// prepareWait sets how long one wait for the lock lasts. A long statement holds back VACUUM, so the limit
	// is 3 s. The wait also ends before the server would log it as a slow statement or a lock wait. If the
	// threshold for such logging is below 250 ms, staying under it would take too many statements. The wait
	// then lasts the full 3 s, so that it is logged as seldom as possible.
	prepareWait = `select set_config('lock_timeout', (case when ms < 250 then 3000 else least(0.8 * ms, 3000) end)::int::text, false)
from (select 1000 * extract(epoch from least(nullif(current_setting('log_min_duration_statement'), '-1')::interval,
	case when current_setting('log_lock_waits')::bool then current_setting('deadlock_timeout')::interval end)) as ms) threshold`

	// awaitFree catches its time-out, because the server would otherwise log an error each time. It reads the
	// lock's key from a setting, because pg_stat_statements would otherwise keep an entry for each process.
	awaitFree = `do $$ begin
	perform pg_advisory_lock_shared(current_setting('highlander.lock')::bigint);
	perform pg_advisory_unlock_shared(current_setting('highlander.lock')::bigint);
exception when lock_not_available then null;
end $$`
)

// endsWithin is how long the server may take to notice the end of all connections.
const endsWithin = 2 * time.Second

// ask returns the answer to a query.
func ask[T any](ctx context.Context, conn *pgxConn, sql string, args ...any) (answer T, err error) {
	err = conn.QueryRow(ctx, sql, append([]any{pgx.QueryExecModeExec}, args...)...).Scan(&answer)
	return answer, err
}

func logNoProof(log *slog.Logger, reason string) {
	log.Info("proof of death is off; if this process is killed, the next holder waits for the TTL unless this host proves the death", "reason", reason)
}

// openLifeConnection opens the life connection, unless the server still has the last
// one. There is none if it would prove nothing.
func (s *postgresStore) openLifeConnection(ctx context.Context, watch conn) error {
	s.opening.Lock()
	defer s.opening.Unlock()
	if s.withoutProof {
		return nil
	}
	lock := lifeLock(s.connector.process)
	old := s.life.Load()
	if old != nil {
		if ended, err := watch.query(ctx, strings.ReplaceAll(isFree, "$1", strconv.FormatInt(lock, 10))); err != nil || string(ended) != "t" {
			return err
		}
	}

	opened, err := s.lifeLogins.Take(ctx)
	if err != nil {
		return err
	}
	conn := opened.(*pgxConn)
	obstacle, err := obstacleToProof(ctx, conn)
	if obstacle != "" {
		logNoProof(s.table.log, obstacle)
		s.withoutProof = old == nil // if it has never worked, do not try again
	}
	taken := false
	if err == nil && obstacle == "" {
		taken, err = takeLifeLock(ctx, conn, lock)
	}
	if !taken {
		conn.close()
		return err
	}

	s.life.Store(conn)
	if old != nil {
		old.close()
	}
	return nil
}

// obstacleToProof returns why the end of a connection would not prove the death of this process, or
// "" if it would.
func obstacleToProof(ctx context.Context, conn *pgxConn) (string, error) {
	if conn.pooled {
		return "a pooler is between this process and the server", nil
	}
	var version, port int
	var client string
	if err := conn.QueryRow(ctx, describeSession, pgx.QueryExecModeExec).Scan(&version, &client, &port); err != nil {
		return "", err
	}
	if version < 150000 {
		return "it needs PostgreSQL 15 or later", nil
	}

	// A Unix socket has no address by which the server could tell this process from a proxy.
	if socket, ok := socketOf(conn).(*net.UnixConn); ok {
		if client != "" || !isPostmaster(socket, int(conn.PgConn().PID())) {
			return "the peer of the Unix socket cannot be shown to be the server", nil
		}
		return "", nil
	}
	here, seen := socketOf(conn).LocalAddr().String(), net.JoinHostPort(client, strconv.Itoa(port))
	if here != seen {
		return fmt.Sprintf("a proxy or NAT is between this process and the server, which sees %s as %s", here, seen), nil
	}
	return "", nil
}

// takeLifeLock makes a connection the life connection, unless there is another one.
func takeLifeLock(ctx context.Context, conn *pgxConn, lock int64) (bool, error) {
	if err := conn.exec(ctx, "set tcp_keepalives_idle = 7200; set tcp_user_timeout = 0; unlisten *"); err != nil { // AfterConnect may have listened
		return false, err
	}
	if tcp, ok := socketOf(conn).(*net.TCPConn); ok {
		_ = tcp.SetKeepAlive(false) // Go's would end it two minutes after the network was cut
	}
	return ask[bool](ctx, conn, "select pg_try_advisory_lock($1)", lock)
}

// socketOf returns the network connection below TLS.
func socketOf(conn *pgxConn) net.Conn {
	socket := conn.PgConn().Conn()
	if secure, ok := socket.(*tls.Conn); ok {
		return secure.NetConn()
	}
	return socket
}

// lifeLock returns the advisory lock of a process: the number at the end of its name.
func lifeLock(process string) int64 {
	lock, _ := strconv.ParseInt(process[strings.LastIndexByte(process, ' ')+1:], 10, 64)
	return lock // 0, which nobody has, for a name that was changed by hand
}

// Process implements store.DeathProver.
func (s *postgresStore) Process() string {
	if s.life.Load() == nil {
		return ""
	}
	return s.connector.process
}

// noProofError is the server's answer that a death cannot be proved. The connection remains usable.
type noProofError string

func (e noProofError) Error() string { return string(e) }

// connectToAwait opens the connection on which a node waits for deaths.
func (c *connector) connectToAwait(ctx context.Context) (conn, error) {
	conn, err := c.connect(ctx, redial.LoginOptions{})
	if err != nil {
		return nil, err
	}

	if conn.(*pgxConn).pooled {
		err = errors.New("a pooler is between this process and the server")
	} else {
		err = conn.exec(ctx, "set application_name = 'highlander'; set statement_timeout = 0")
	}
	if err != nil {
		conn.close()
		return nil, err
	}
	return conn, nil
}

// AwaitDeath implements store.DeathProver. A call that follows another one takes over its connection:
// a node may have to ask about many crashed processes before it comes to the holder.
func (s *postgresStore) AwaitDeath(ctx context.Context, process string) error {
	c, err := s.awaiting.acquire(ctx, s.awaitLogins.Take)
	if err != nil {
		return err
	}
	if err = awaitDeath(ctx, c.(*pgxConn), process); err != nil && !errors.As(err, new(noProofError)) {
		c.close()
		c = nil
	}
	s.awaiting.release(c)

	// If the role lacks a privilege, block instead of returning. The node would otherwise ask again after
	// each renewal, and each time cost the server a login and a logged error.
	if sqlState(err) == codeInsufficientPrivilege {
		s.table.log.Info("this node may not prove the death of other processes, so a take-over can take a TTL", "reason", explain(err))
		<-ctx.Done()
	}
	return err
}

// awaitDeath uses one connection only, so a restart of the server ends it.
func awaitDeath(ctx context.Context, conn *pgxConn, process string) error {
	if _, err := ask[string](ctx, conn, "select set_config('highlander.lock', $1, false)", strconv.FormatInt(lifeLock(process), 10)); err != nil {
		return err
	}
	named, err := ask[int](ctx, conn, countConnections, process)
	if err != nil {
		return err
	}
	var before []int64 // what countEnds said when the process was alive
	for {
		ends, err := ask[[]int64](ctx, conn, countEnds)
		if err != nil {
			return err
		}
		ended, err := ask[bool](ctx, conn, isFree, lifeLock(process))
		if err != nil {
			return err
		}
		if ended {
			break
		}
		if named == 0 {
			return noProofError("its connections do not have its name")
		}
		before = ends
		if err := conn.exec(ctx, prepareWait); err != nil { // the server's settings may have been reloaded
			return err
		}
		if err := conn.exec(ctx, awaitFree); err != nil {
			return err
		}
	}
	if before == nil {
		return noProofError("the life connection ended earlier")
	}

	for since := time.Now(); ; {
		connections, err := ask[int](ctx, conn, countConnections, process)
		if err != nil {
			return err
		}
		if connections == 0 {
			break
		}
		if time.Since(since) > endsWithin {
			return noProofError("other connections remain")
		}
		retry.Sleep(ctx, time.Millisecond) // the next query notices that ctx is done
	}
	ends, err := ask[[]int64](ctx, conn, countEnds) // last, as it has the ends of all these connections now
	switch {
	case err != nil:
		return err
	case ends[0] != before[0]:
		return noProofError("an administrator has ended sessions")
	case ends[1] == before[1]:
		return noProofError("connections closed normally")
	}
	return nil
}
