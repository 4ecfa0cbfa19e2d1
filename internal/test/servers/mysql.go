package servers

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// MySQL is a MariaDB server that listens on the loopback interface and a Unix socket. If
// HIGHLANDER_TEST_MYSQLD is the path of MySQL's mysqld, it is that server instead.
type MySQL struct {
	*Process
	Addr string // host:port

	program string
	args    []string
}

// The user and the database in the URL of a MySQL. The user has all rights on the database, and
// no others.
const (
	MySQLUser     = "app"
	MySQLPassword = "secret"
	MySQLDatabase = "app"
)

// mysqlSetup runs at each start. It is not replicated, because a replica runs it too.
const mysqlSetup = `set sql_log_bin = 0;
drop user if exists 'root'@'127.0.0.1', 'root'@'::1';
create database if not exists ` + MySQLDatabase + ` character set latin1;
create user if not exists ` + MySQLUser + ` identified by '` + MySQLPassword + `';
grant all on ` + MySQLDatabase + `.* to ` + MySQLUser + `;
`

// MySQLProgram returns the program that StartMySQL runs, for Need.
func MySQLProgram() string { return cmp.Or(os.Getenv("HIGHLANDER_TEST_MYSQLD"), "mariadbd") }

// IsMariaDB reports whether StartMySQL runs MariaDB rather than MySQL.
func IsMariaDB() bool { return isMariaDB(MySQLProgram()) }

// IsMySQL5 reports whether HIGHLANDER_TEST_RELEASE asks for MySQL 5.
func IsMySQL5() bool { return strings.HasPrefix(wantedRelease("mysql"), "5.") }

func isMariaDB(program string) bool { return filepath.Base(program) == "mariadbd" }

// StartMySQL starts a server, with arguments such as "--log-bin=binlog". What is written survives
// a crash of the server, but not one of the machine.
func StartMySQL(args ...string) (*MySQL, error) {
	return startMySQL(MySQLProgram(), FreeAddr(), args...)
}

func startMySQL(program, addr string, args ...string) (*MySQL, error) {
	s := &MySQL{Addr: addr, program: program, args: args}
	return s.start(s.command)
}

func (s *MySQL) start(command func(*Process) (*exec.Cmd, error)) (_ *MySQL, err error) {
	// The line with the port follows "ready for connections", which MySQL also logs for a plugin.
	if s.Process, err = Start("mysql", command, logSays("  port: ")); err != nil {
		return nil, err
	}
	return s, nil
}

// command returns the command that runs the server. The first time, it creates the data directory.
func (s *MySQL) command(p *Process) (*exec.Cmd, error) {
	common := []string{"--no-defaults", "--datadir=" + p.File("data"), "--tmpdir=" + p.File(""), "--skip-name-resolve", "--innodb-buffer-pool-size=32M"}
	if os.Geteuid() == 0 {
		common = append(common, "--user=root")
	}
	var install *exec.Cmd
	if isMariaDB(s.program) {
		common = append(common, "--innodb-log-file-size=16M", "--debug-no-sync")
		install = exec.Command("mariadb-install-db", append(common, "--skip-test-db", "--auth-root-authentication-method=normal")...)
	} else {
		common = append(common, "--loose-mysqlx=off", "--innodb-flush-method=nosync")
		if path, err := exec.LookPath(s.program); err == nil && IsMySQL5() { // conda-forge's build has a wrong default
			common = append(common, "--lc-messages-dir="+filepath.Join(path, "../../share/mysql"))
		}
		install = exec.Command(s.program, append(common, "--initialize-insecure")...)
	}

	if _, err := os.Stat(p.File("data")); err != nil {
		if out, err := install.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("create the data directory: %w: %s", err, out)
		}
		if err := os.WriteFile(p.File("setup.sql"), []byte(mysqlSetup), 0o600); err != nil {
			return nil, err
		}
	}

	host, port, _ := net.SplitHostPort(s.Addr)
	args := append(common, "--bind-address="+host, "--report-host="+host, "--port="+port, "--socket="+p.File("socket"), "--init-file="+p.File("setup.sql"), "--max-connections=300")
	return exec.Command(s.program, append(args, s.args...)...), nil
}

// Socket returns the path of the server's Unix socket.
func (s *MySQL) Socket() string { return s.File("socket") }

// URL returns the cluster URL that package highlander/mysql opens. It has no parameters.
func (s *MySQL) URL() string {
	return "mysql://" + MySQLUser + ":" + MySQLPassword + "@" + s.Addr + "/" + MySQLDatabase
}

// DSN is URL in the form of go-sql-driver/mysql.
func (s *MySQL) DSN() string {
	return MySQLUser + ":" + MySQLPassword + "@tcp(" + s.Addr + ")/" + MySQLDatabase
}

// AdminDSN is for root, over the Unix socket, in the same database.
func (s *MySQL) AdminDSN() string { return "root@unix(" + s.Socket() + ")/" + MySQLDatabase }

func init() { // Debian installs mariadbd in a directory that only root has in PATH
	_ = os.Setenv("PATH", os.Getenv("PATH")+string(filepath.ListSeparator)+"/usr/sbin")
}
