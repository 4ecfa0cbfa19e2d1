package e2e

import (
	"os"
	"os/exec"
	"testing"

	"highlander/internal/test/suite"
)

func TestJobsGetTheHostsEnvironmentFile(t *testing.T) {
	t.Parallel()
	suite.NeedCI(t)
	suite.Need(t, "mount-namespace", exec.CommandContext(t.Context(), "unshare", "--mount", "true").Run())
	_, err := os.Stat("/etc/environment")
	suite.Need(t, "/etc/environment", err)

	host := writeFile(t, "environment", "A=host\nB=host\nC=host\nHIGHLANDER_KEY=secret\n", 0o644)
	const echo = ` echo "$USER $A $B $C [$HIGHLANDER_KEY]"` + "\n"
	file := writeFile(t, "crontab", "C=file\n@every 1s root"+echo+"@every 1s daemon"+echo, 0o600)
	p := prepare(t, "cron", "--id", "shop", "--file", file, "--cluster", patientAlone)
	p.cmd.Env = append(p.cmd.Env, "B=highlander")
	p.under("unshare", "--mount", "sh", "-c", `mount --bind "$0" /etc/environment && exec "$@"`, host).start()
	p.stderr.has("job output", "root host highlander file []")
	p.stderr.has("job output", "daemon host host file []")
}
