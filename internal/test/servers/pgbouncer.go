package servers

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
)

// PgBouncer is a PgBouncer in front of a Postgres.
type PgBouncer struct {
	*Process
	Addr string // host:port

	server   string // host:port
	settings []string
}

// StartPgBouncer starts a PgBouncer in transaction mode. Settings such as
// "pool_mode = session" override its defaults. PostgresUser may also use its console, the
// database "pgbouncer".
func StartPgBouncer(server *Postgres, settings ...string) (*PgBouncer, error) {
	s := &PgBouncer{Addr: FreeAddr(), server: server.Addr, settings: settings}
	var err error
	if s.Process, err = Start("pgbouncer", s.command, logSays("process up")); err != nil {
		return nil, err
	}
	return s, nil
}

// pgBouncerConfig retries a server that is down at once. By default, PgBouncer refuses
// clients for 15 s after a failed login. With SCRAM and a plain password in its file, it would
// derive a key for each login, which is slow on a busy machine.
const pgBouncerConfig = `[databases]
` + postgresDatabase + ` = host=%s port=%s
[pgbouncer]
listen_addr = %s
listen_port = %s
unix_socket_dir =
auth_type = md5
auth_file = users
admin_users = ` + PostgresUser + `
pool_mode = transaction
max_client_conn = 1000
server_login_retry = 0
log_connections = 0
log_disconnections = 0
%s
`

func (s *PgBouncer) command(p *Process) (*exec.Cmd, error) {
	cmd := exec.Command("pgbouncer", "pgbouncer.ini")
	cmd.Dir = p.File("")
	return cmd, errors.Join(s.configure(p), runUnprivileged(cmd)) // PgBouncer refuses to run as root
}

func (s *PgBouncer) configure(p *Process) error {
	serverHost, serverPort, _ := net.SplitHostPort(s.server)
	host, port, _ := net.SplitHostPort(s.Addr)
	config := fmt.Sprintf(pgBouncerConfig, serverHost, serverPort, host, port, strings.Join(s.settings, "\n"))
	users := fmt.Sprintf("%q %q\n", PostgresUser, PostgresPassword)
	return errors.Join(
		os.WriteFile(p.File("pgbouncer.ini"), []byte(config), 0o644),
		os.WriteFile(p.File("users"), []byte(users), 0o644),
	)
}

// Repoint configures another server, as in a fail-over. It takes effect with RELOAD on the console,
// or at the next start.
func (s *PgBouncer) Repoint(server *Postgres) error {
	s.server = server.Addr
	return s.configure(s.Process)
}

// URL is for clients: PostgresUser, over TCP.
func (s *PgBouncer) URL() string {
	return "postgres://" + PostgresUser + ":" + PostgresPassword + "@" + s.Addr + "/" + postgresDatabase + "?sslmode=disable"
}
