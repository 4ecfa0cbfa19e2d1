package servers

import (
	"testing"

	"highlander/internal/test/suite"
)

// Kinds are the kinds of server that a cluster can use.
var Kinds = []string{"etcd", "kubernetes", "mysql", "nats", "postgres", "redis"}

// StartKind runs a server of one of [Kinds] until the test ends, and returns its cluster URL.
func StartKind(t *testing.T, kind string) (url string) {
	t.Helper()
	var server interface {
		URL() string
		Close() error
	}
	var err error
	switch kind {
	case "etcd":
		server, err = StartEtcd(1)
	case "kubernetes":
		Need(t, "kube-apiserver")
		server, err = StartKubernetes()
	case "mysql":
		Need(t, MySQLProgram())
		server, err = StartMySQL()
	case "nats":
		server, err = StartNATS(t)
	case "postgres":
		Need(t, "postgres")
		server, err = StartPostgres()
	case "redis":
		Need(t, "redis-server")
		server, err = StartRedis()
	default:
		t.Fatalf("the kind of server is %q, want one of %q", kind, Kinds)
	}
	suite.Must(t, err)
	t.Cleanup(func() { suite.Must(t, server.Close()) })
	return server.URL()
}
