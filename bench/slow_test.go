package main

import (
	"runtime"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

// Otherwise "no stop" could mean that the server was never full.
func TestFullServerKeepsANodeOut(t *testing.T) {
	suite.NeedSoak(t)
	if runtime.GOOS != "linux" {
		t.Skip("the benchmark needs Linux")
	}
	reconnect := slowRow{do: func(trial *slowTrial) (string, error) {
		if err := trial.server.fill(); err != nil {
			return "", err
		}
		trial.proxies[0].Break()
		trial.sleep(leaseSeconds * time.Second)
		return trial.describeReturn(trial.children.lastGap().begin), nil
	}}
	for cluster, program := range map[string]string{"postgres": "postgres", "mysql": servers.MySQLProgram(), "redis": "redis-server"} {
		t.Run(cluster, func(t *testing.T) {
			servers.Need(t, program)
			text, err := slowPlan{start: slowServers[cluster]}.try(t.Context(), reconnect, 1)
			if want := "stops: 1; not back"; err != nil || !strings.HasPrefix(text, want) {
				t.Errorf("got %q and error %v, want %q", text, err, want)
			}
		})
	}
}
