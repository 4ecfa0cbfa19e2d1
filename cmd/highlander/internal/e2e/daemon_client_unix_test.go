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

func TestCronWarnsOfAJobInAContainer(t *testing.T) {
	t.Parallel()
	const remedy = "docker run --init"
	file := writeFile(t, "crontab", "@daily docker exec app timeout 1h report\n@daily docker exec app report\n", 0o600)
	code, _, said := execute(t, "cron", "next", "--id", "shop", "--zone", "UTC", "--file", file)
	if code != 0 || strings.Count(said, remedy) != 1 || !strings.Contains(said, "line 2: a time-out") {
		t.Errorf("cron next exits with %d and says %q", code, said)
	}

	p := start(t, "cron", "--id", "report", "--schedule", "@yearly", "--cluster", patientAlone, "--", "env", "docker", "exec", "app", "report")
	p.stderr.next("check the schedule", remedy)
}
