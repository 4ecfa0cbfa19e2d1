package systemd

import (
	"strings"
	"testing"

	"highlander/internal/test/manual"
	"highlander/internal/test/suite"
)

// testGuide follows the systemd guide on host a, which no longer has the package. cp stands in for the editor.
func testGuide(t *testing.T, a, b host) {
	startPostgres(t, a.dir)
	edit := func(commands, settings string) {
		a.write("/tmp/settings", throughSocket(settings))
		a.run("export SUDO_EDITOR='cp /tmp/settings'\n" + commands)
	}
	check := func(block string) {
		for _, step := range manual.Steps(block) {
			suite.Must(t, step.Check(a.await(step.Command, strings.TrimSpace(step.Output[len(step.Output)-1]))))
		}
	}
	a.run("rm /etc/highlander/mailer.env /etc/highlander/shop.*; cp /shared/current.deb /tmp/highlander_1.0.0.deb")
	a.run("cd /tmp; " + manual.Block(t, "guides/systemd.md", "sudo apt install"))

	edit(manual.Block(t, "guides/systemd.md", "sudo install -m 640"), "change-me")

	a.write("/usr/bin/mailer", "#!/bin/sh", `echo "mailer has $*"`, "exec sleep infinity")
	a.run("chmod +x /usr/bin/mailer")
	edit(manual.Block(t, "guides/systemd.md", "sudo install -m 600 /etc/highlander/example.env"),
		manual.Block(t, "guides/systemd.md", "HIGHLANDER_CLUSTER=postgres://highlander@"))
	a.run(manual.Block(t, "guides/systemd.md", "sudo systemctl enable --now highlander@mailer"))
	a.await(manual.Block(t, "guides/systemd.md", "sudo journalctl"), "mailer has --queue outgoing")

	b.write("/etc/highlander/db.password", "change-me")
	b.run("systemd-run --unit standby --setenv 'HIGHLANDER_CLUSTER=" + throughSocket(workerURL) + "' highlander serve --id mailer -- sleep infinity")
	check(manual.Block(t, "guides/systemd.md", "$ systemctl status"))
	check(manual.Block(t, "guides/systemd.md", "$ sudo systemd-run"))

	a.write("/etc/cron.d/shop", "@every 1s nobody echo $(whoami) >/shared/guide")
	edit(manual.Block(t, "guides/systemd.md", "sudo install -m 600 /dev/null"), "change-me-too")
	edit(manual.Block(t, "guides/systemd.md", "sudo install -m 600 /etc/highlander/example-cron.env"),
		manual.Block(t, "guides/systemd.md", "HIGHLANDER_CLUSTER=postgres://highlander_cron@"))
	a.run(manual.Block(t, "guides/systemd.md", "sudo mv"))
	a.await("cat /shared/guide", "nobody")
	checkWorkerCannotReachCrontab(t, a)

	a.run("systemctl stop highlander@mailer highlander-cron@shop")
	b.run("systemctl stop standby")
}

// checkWorkerCannotReachCrontab checks that the worker's user cannot connect to the crontab's database.
func checkWorkerCannotReachCrontab(t *testing.T, a host) {
	for _, attempt := range []struct{ role, passwordFile, refusal string }{
		{"highlander", "db.password", "permission denied for database"},
		{"highlander_cron", "db.password", "password authentication failed"},
		{"highlander_cron", "cron.password", "cron.password: permission denied"},
	} {
		url := throughSocket("postgres://" + attempt.role + "@db.internal/highlander_cron?password-file=/etc/highlander/" + attempt.passwordFile)
		out, err := a.try("runuser -u highlander -- highlander cron list --cluster '" + url + "'")
		if err == nil || !strings.Contains(out, attempt.refusal) {
			t.Errorf("with %s, the worker's user gets %q, not %q", url, out, attempt.refusal)
		}
	}
}
