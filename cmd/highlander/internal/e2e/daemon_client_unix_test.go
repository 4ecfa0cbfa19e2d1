//go:build unix

package e2e

import (
	"strings"
	"testing"
)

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
