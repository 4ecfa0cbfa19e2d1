//go:build linux

package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// MariaDB returns a server that runs the mariadbd and mariadb-install-db in PATH.
func MariaDB() ServerConfig {
	// The lab stops a server with SIGINT, which MariaDB ignores. The nodes have an account of their own,
	// because root has no connection limit. That limit can be changed only if the server starts with one.
	const start = `mkdir -p "$0"
set -- --no-defaults --datadir="$0/data" --tmpdir="$0" --skip-name-resolve --debug-no-sync --innodb-buffer-pool-size=32M --innodb-log-file-size=16M
[ -d "$0/data" ] || mariadb-install-db "$@" --auth-root-authentication-method=normal >/dev/null
[ -f "$0/server-id" ] || echo 1 >"$0/server-id"
printf '%s;\n' 'create user if not exists lab' 'grant all on test.* to lab' >"$0/init.sql"
trap 'kill $!; wait' INT
mariadbd "$@" --socket=socket --init-file="$0/init.sql" --max-user-connections=1000 --server-id="$(cat "$0/server-id")" &
wait`
	setLimit := func(limit string) []string {
		return []string{"mariadb", "--no-defaults", "--host=127.0.0.1", "--user=root", "--execute=set global max_user_connections = " + limit}
	}
	return ServerConfig{
		Nodes: 1,
		Ready: "ready for connections",
		URL:   "mysql://lab@%s/test?name=%s&ttl=%v",
		Command: func(_ *Node, dir string) []string {
			return []string{"sh", "-e", "-c", start, dir}
		},
		Promote: func(dir string) error {
			id := uint32(now() / time.Millisecond) // it differs from all earlier ones
			return os.WriteFile(filepath.Join(dir, "server-id"), fmt.Appendln(nil, id), 0o600)
		},
		RefuseLogins: setLimit("-1"),
		AcceptLogins: setLimit("1000"),
		AllRedial:    true,
	}
}
