package servers_test

import (
	"strings"
	"testing"

	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

func TestAnotherReleaseIsNotStarted(t *testing.T) {
	servers.Need(t, "redis-server")
	t.Setenv("HIGHLANDER_TEST_RELEASE", "redis=1.2.3")
	server, err := servers.StartRedis()
	if err == nil {
		suite.Must(t, server.Close())
	}
	if err == nil || !strings.Contains(err.Error(), "asks for redis 1.2.3, but") {
		t.Errorf("error %v, want a refusal of the release", err)
	}
}
