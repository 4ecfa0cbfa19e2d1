//go:build unix

package e2e

import (
	"crypto/rand"
	"testing"

	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

func startEtcd(t *testing.T) *testServer {
	t.Helper()
	suite.NeedCI(t)
	s, err := servers.StartEtcd(1)
	must(t, err)
	return &testServer{
		serverProcess: s,
		url:           s.URL() + "/jobs",
		other:         func(t *testing.T) string { return s.URL() + "/" + rand.Text() },
	}
}
