//go:build linux

package lab

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// ServerConfig says what server keeps the leases of a lab, on nodes of its own.
type ServerConfig struct {
	Nodes   int                                // how many it runs on
	URL     string                             // of the cluster, for their addresses, the name of a node and the TTL
	Command func(n *Node, dir string) []string // starts it on one of them, with its files in dir
	Ready   string                             // what its log contains once it accepts clients

	// Promote makes a stopped server start as a promoted standby does: with all its data, but under
	// a new identity, so that its clients must assume that writes were lost. It is nil if the
	// server has no standbys.
	Promote func(dir string) error

	// ListSessions is a command for the server's host that prints the record of each session on a line.
	// Only a lab with idle nodes needs it.
	ListSessions []string

	// RefuseLogins is a command for each of the server's hosts that leaves no room for a new connection
	// of a node. Open connections go on. AcceptLogins reverses it.
	RefuseLogins, AcceptLogins []string

	// HolderRedials allows a holder a new connection every second while the server is frozen, until its
	// lease ends. It cannot tell such a server from a load balancer in a fail-over.
	HolderRedials bool

	// AllRedial allows every node a login every two seconds while the server is frozen. The server may have
	// been replaced by a new primary, which only a new login can find (rule Repeat).
	AllRedial bool
}

// PostgreSQL returns a server that runs the programs of a directory.
func PostgreSQL(programs string) ServerConfig {
	// The nodes have a role of their own, because a superuser has no connection limit.
	const start = `PATH=$0:$PATH
[ -d "$1" ] || {
	initdb -D "$1" -U postgres --auth=trust --no-sync --no-instructions
	echo 'host all all all trust' >>"$1"/pg_hba.conf
	echo 'create role lab login; grant create on database postgres to lab' | postgres --single -F -D "$1" postgres
}
exec postgres -D "$1" -c listen_addresses='*' -c unix_socket_directories= -c max_connections=200 -c fsync=off -c restore_command=false`
	psql := func(sql string) []string {
		return []string{"psql", "--no-psqlrc", "--tuples-only", "--no-align", "postgres://postgres@127.0.0.1/postgres", "--command", sql}
	}
	return ServerConfig{
		Nodes: 1,
		Ready: "ready to accept connections",
		URL:   "postgres://lab@%s/postgres?sslmode=disable&name=%s&ttl=%v",
		Command: func(_ *Node, dir string) []string {
			return []string{"sh", "-e", "-c", start, programs, dir}
		},
		// A recovery ends with a new timeline.
		Promote:      func(dir string) error { return os.WriteFile(filepath.Join(dir, "recovery.signal"), nil, 0o600) },
		ListSessions: psql("select value from highlander.records where key like 'node/%'"),
		RefuseLogins: psql("alter role lab connection limit 0"),
		AcceptLogins: psql("alter role lab connection limit -1"),
		AllRedial:    true,
	}
}

// Etcd returns an etcd cluster of so many members.
func Etcd(binary string, members int) ServerConfig {
	// etcd has no connection limit, so a firewall stands in for the limit of a proxy.
	const rule = " INPUT -i " + nodeDevice + " -p tcp --dport 2379 --syn -j REJECT --reject-with tcp-reset"
	return ServerConfig{
		Nodes: members,
		Ready: "ready to serve client requests",
		URL:   "etcd://%s/lab?name=%s&ttl=%v",
		Command: func(n *Node, dir string) []string {
			at := func(n *Node, port int) string { return fmt.Sprintf("http://%v:%d", n.Addr, port) }
			var all []string
			for _, member := range n.lab.Servers {
				all = append(all, member.Name+"="+at(member, 2380))
			}
			return []string{
				binary, "--name", n.Name, "--data-dir", dir, "--unsafe-no-fsync", "--initial-cluster", strings.Join(all, ","),
				"--listen-client-urls", at(n, 2379), "--advertise-client-urls", at(n, 2379),
				"--listen-peer-urls", at(n, 2380), "--initial-advertise-peer-urls", at(n, 2380),
			}
		},
		RefuseLogins:  strings.Fields("iptables --wait -A" + rule),
		AcceptLogins:  strings.Fields("iptables --wait -D" + rule),
		HolderRedials: true,
	}
}

func (s ServerConfig) clusterURL(nodes []*Node, name string, ttl time.Duration) string {
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.Addr.String())
	}
	return fmt.Sprintf(s.URL, strings.Join(addrs, ","), name, ttl)
}

// startServer starts the server, if there is one, and waits until it is ready.
func (l *Lab) startServer(ctx context.Context) error {
	for _, n := range l.Servers {
		if err := n.startServer(); err != nil {
			return err
		}
	}
	for _, n := range l.Servers {
		if err := n.awaitServer(ctx); err != nil {
			return err
		}
	}
	return nil
}

// startServer starts the server on one of its nodes.
func (n *Node) startServer() error {
	command := n.lab.cfg.Server.Command(n, n.lab.path(n.Name))
	cmd := exec.Command(command[0], command[1:]...)
	// It is the first process of a PID namespace, so that nothing of it outlives it. In
	// its user namespace root has another number: PostgreSQL refuses root.
	const nobody = 65534
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWPID | syscall.CLONE_NEWUSER,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: nobody, HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: nobody, HostID: os.Getgid(), Size: 1}},
	}
	return n.run(cmd, "the server starts")
}

// execute runs a command on the node's host, and returns its output.
func (n *Node) execute(ctx context.Context, command []string) ([]byte, error) {
	var output bytes.Buffer
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := n.ns.start(cmd); err != nil {
		return nil, err
	}
	err := cmd.Wait()
	return output.Bytes(), err
}

// promote calls ServerConfig.Promote for a node whose server has stopped.
func (n *Node) promote() error { return n.lab.cfg.Server.Promote(n.lab.path(n.Name)) }

// isServer says whether the node is on a host of the server. Only an idle node runs highlander there.
func (n *Node) isServer() bool { return n.number >= n.lab.cfg.Nodes }

// awaitServer waits until the server that was started on a node is ready, as an
// etcd member is when it has found a leader.
func (n *Node) awaitServer(ctx context.Context) error {
	for {
		log := n.since("log", 0)
		if start := bytes.LastIndex(log, []byte(startMark)); bytes.Contains(log[max(start, 0):], []byte(n.lab.cfg.Server.Ready)) {
			return nil
		}
		if err := pause(ctx, 20*time.Millisecond); err != nil {
			return fmt.Errorf("the server on %s does not come up: %w", n.Name, err)
		}
	}
}
