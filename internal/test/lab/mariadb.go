//go:build linux

package lab

// MariaDB returns a server that runs the mariadbd and mariadb-install-db in PATH.
func MariaDB() ServerConfig {
	// The lab stops a server with SIGINT, which MariaDB ignores.
	const start = `mkdir -p "$0"
set -- --no-defaults --datadir="$0/data" --tmpdir="$0" --skip-name-resolve --debug-no-sync --innodb-buffer-pool-size=32M --innodb-log-file-size=16M
[ -d "$0/data" ] || mariadb-install-db "$@" >/dev/null
trap 'kill $!; wait' INT
mariadbd "$@" --socket=socket --skip-grant-tables &
wait`
	return ServerConfig{
		Nodes: 1,
		Ready: "ready for connections",
		URL:   "mysql://root@%s/test?name=%s&ttl=%v",
		Command: func(_ *Node, dir string) []string {
			return []string{"sh", "-e", "-c", start, dir}
		},
	}
}
