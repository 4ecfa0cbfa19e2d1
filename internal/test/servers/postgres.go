package servers

import (
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"syscall"
)

// Postgres is a PostgreSQL server that listens on the loopback interface and a unix socket.
type Postgres struct {
	*Process
	Addr string // host:port

	settings []string // NAME=VALUE
}

// The user and the database that the URL of a Postgres names. The user owns the database and
// has no other rights.
const (
	PostgresUser     = "app"
	PostgresPassword = "secret"
	postgresDatabase = "app"
)

// StartPostgres starts a server, with settings such as "max_connections=20". What is written
// survives a crash of the server, but not one of the machine, unless there is "fsync=on".
func StartPostgres(settings ...string) (*Postgres, error) {
	s := &Postgres{Addr: FreeAddr(), settings: settings}
	var err error
	if s.Process, err = Start("postgres", s.command, isPostgresReady); err != nil {
		return nil, err
	}
	return s, nil
}

// isPostgresReady reports whether the server takes connections: for writing, unless it is meant to be a standby.
func isPostgresReady(p *Process) bool {
	if _, err := os.Stat(p.File("data/standby.signal")); err == nil {
		return logSays("ready to accept read-only connections")(p)
	}
	return logSays("ready to accept connections")(p)
}

// makePostgres makes the database in the working directory. In single-user mode, the server reads
// a statement a line. The superuser gets in by the unix socket, everybody else with a password.
const makePostgres = `initdb -D data -U postgres -E UTF8 --locale=C --no-sync
postgres --single -F -D data postgres <<END
create role ` + PostgresUser + ` login password '` + PostgresPassword + `'
create database ` + postgresDatabase + ` owner ` + PostgresUser + `
END
cat >data/pg_hba.conf <<END
local all postgres trust
local all all scram-sha-256
host all all 127.0.0.0/8 scram-sha-256
END`

// command returns the command that runs the server. The first time, it makes the database.
func (s *Postgres) command(p *Process) (*exec.Cmd, error) {
	p.Kill = syscall.SIGQUIT // its backends end with it
	if _, err := os.Stat(p.File("data")); err != nil {
		create, err := s.program(p, "sh", "-ec", makePostgres)
		if err != nil {
			return nil, err
		}
		if out, err := create.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("make the database: %w: %s", err, out)
		}
	}
	host, port, _ := net.SplitHostPort(s.Addr)
	args := []string{"-D", "data", "-h", host, "-p", port, "-k", p.File("")}
	for _, setting := range append([]string{"fsync=off", "max_connections=200", "shared_buffers=32MB"}, s.settings...) {
		args = append(args, "-c", setting)
	}
	return s.program(p, "postgres", args...)
}

// program returns a command that runs in the directory of the server, and not as root, which
// PostgreSQL refuses.
func (s *Postgres) program(p *Process, name string, args ...string) (*exec.Cmd, error) {
	cmd := exec.Command(name, args...)
	cmd.Dir = p.File("")
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	return cmd, runUnprivileged(cmd)
}

// URL is for clients: PostgresUser, over TCP.
func (s *Postgres) URL() string {
	return "postgres://" + PostgresUser + ":" + PostgresPassword + "@" + s.Addr + "/" + postgresDatabase + "?sslmode=disable"
}

// SocketURL is URL over the unix socket.
func (s *Postgres) SocketURL() string { return s.socketURL(PostgresUser + ":" + PostgresPassword) }

// AdminURL is for the superuser, over the unix socket, in the same database.
func (s *Postgres) AdminURL() string { return s.socketURL("postgres") }

func (s *Postgres) socketURL(user string) string {
	_, port, _ := net.SplitHostPort(s.Addr)
	return "postgres://" + user + "@/" + postgresDatabase + "?" + url.Values{"host": {s.File("")}, "port": {port}}.Encode()
}
