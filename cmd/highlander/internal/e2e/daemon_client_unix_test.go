//go:build unix

package e2e

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestOnlyAWorkerWarnsOfADaemonClient(t *testing.T) {
	t.Parallel()
	docker := filepath.Join(t.TempDir(), "docker")
	writeScript(t, docker, `trap 'exit 0' TERM; echo started; while :; do sleep 0.1 & wait; done`)

	for subcommand, want := range map[string]int{
		"serve":                1,
		"serve --restart no":   1,
		"run --restart always": 1,
		"run --when-done hold": 1,
		"run":                  0,
	} {
		args := append(strings.Fields(subcommand), "--id", "app", "--cluster", "gossip://127.0.0.1:0", "--", docker, "compose", "up")
		node := start(t, args...)
		node.stdout.next("started")
		node.signal(syscall.SIGTERM)
		node.exits(0)

		if log := node.stderr.all(); strings.Count(log, "starts a unit or container") != want {
			t.Errorf("%s: want %d warnings in:\n%s", subcommand, want, log)
		}
	}
}
