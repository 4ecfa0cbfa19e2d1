//go:build unix

package compat

import (
	"net"
	"os/exec"
	"strings"
	"testing"

	"highlander/internal/test/servers"
)

// clusterURLs are the URLs of the three nodes of a cluster.
type clusterURLs [3]string

// clusterKinds start an empty cluster of each kind.
var clusterKinds = map[string]func(*testing.T) clusterURLs{
	"embedded":   startEmbedded,
	"postgres":   startPostgres,
	"mysql":      startMySQL,
	"etcd":       startEtcd,
	"kubernetes": startKubernetes,
	"nats":       startNATS,
	"redis":      startRedis,
}

func startEmbedded(*testing.T) clusterURLs {
	addrs := []string{servers.FreeAddr(), servers.FreeAddr(), servers.FreeAddr()}
	var urls clusterURLs
	for i, addr := range addrs {
		urls[i] = "gossip://" + addr + "?expect=2&join=" + strings.Join(addrs, ",")
	}
	return urls
}

func startPostgres(t *testing.T) clusterURLs {
	servers.Need(t, "postgres")
	s, err := servers.StartPostgres()
	must(t, err)
	return onServer(t, s.URL(), s.Close)
}

func startMySQL(t *testing.T) clusterURLs {
	servers.Need(t, servers.MySQLProgram())
	s, err := servers.StartMySQL()
	must(t, err)
	return onServer(t, s.URL(), s.Close)
}

func startEtcd(t *testing.T) clusterURLs {
	s, err := servers.StartEtcd(1)
	must(t, err)
	return onServer(t, s.URL(), s.Close)
}

func startKubernetes(t *testing.T) clusterURLs {
	servers.Need(t, "kube-apiserver")
	s, err := servers.StartKubernetes()
	must(t, err)
	return onServer(t, s.URL(), s.Close)
}

func startRedis(t *testing.T) clusterURLs {
	servers.Need(t, "redis-server")
	s, err := servers.StartRedis()
	must(t, err)
	return onServer(t, s.URL(), s.Close)
}

// startNATS builds the server that the tests of package nats use as a library.
func startNATS(t *testing.T) clusterURLs {
	binary := current.artifact(t, "nats-server", func(path string) error {
		return build(checkout, "github.com/nats-io/nats-server/v2", path)
	})

	addr := servers.FreeAddr()
	host, port, err := net.SplitHostPort(addr)
	must(t, err)
	command := func(p *servers.Process) (*exec.Cmd, error) {
		return exec.Command(binary, "--jetstream", "--store_dir", p.File("data"), "--addr", host, "--port", port), nil
	}
	ready := func(p *servers.Process) bool { return strings.Contains(p.LogTail(4000), "Server is ready") }
	s, err := servers.Start("nats", command, ready)
	must(t, err)
	return onServer(t, "nats://"+addr, s.Close)
}

func onServer(t *testing.T, url string, closeServer func() error) clusterURLs {
	t.Cleanup(func() { must(t, closeServer()) })
	return clusterURLs{url, url, url}
}

// withName adds the name of a node to a cluster URL.
func withName(url, name string) string {
	if strings.Contains(url, "?") {
		return url + "&name=" + name
	}
	return url + "?name=" + name
}
