package systemd

import (
	"strings"
	"testing"

	"highlander/internal/test/manual"
	"highlander/internal/test/suite"
)

// testGuide follows the systemd guide on host a, which no longer has the package. Redis stands in for the guide's
// PostgreSQL, and cp for the editor.
func testGuide(t *testing.T, a, b host) {
	const emptyRedis = "HIGHLANDER_CLUSTER=redis://db:6379?prefix=guide"
	edit := func(commands, settings string) {
		const onPostgres = "HIGHLANDER_CLUSTER=postgres://highlander@db.internal/highlander?password-file=/etc/highlander/db.password"
		a.write("/tmp/settings", strings.Replace(settings, onPostgres, emptyRedis, 1))
		a.run("export SUDO_EDITOR='cp /tmp/settings'\n" + commands)
	}
	check := func(block string) {
		for _, step := range manual.Steps(block) {
			suite.Must(t, step.Check(a.await(step.Command, strings.TrimSpace(step.Output[len(step.Output)-1]))))
		}
	}
	a.run("rm /etc/highlander/mailer.env /etc/highlander/shop.*; cp /shared/current.deb /tmp/highlander_1.0.0.deb")
	a.run("cd /tmp; " + manual.Block(t, "guides/systemd.md", "sudo apt install"))

	edit(manual.Block(t, "guides/systemd.md", "sudo install -m 640"), "secret")
	a.expect("runuser -u highlander cat /etc/highlander/db.password", "secret")

	a.write("/usr/bin/mailer", "#!/bin/sh", `echo "mailer has $*"`, "exec sleep infinity")
	a.run("chmod +x /usr/bin/mailer")
	edit(manual.Block(t, "guides/systemd.md", "sudo install -m 600 /etc/highlander/example.env"),
		manual.Block(t, "guides/systemd.md", "HIGHLANDER_CLUSTER=postgres://highlander@db.internal/highlander?password-file=/etc/highlander/db.password\nCOMMAND="))
	a.run(manual.Block(t, "guides/systemd.md", "sudo systemctl enable --now highlander@mailer"))
	a.await(manual.Block(t, "guides/systemd.md", "sudo journalctl"), "mailer has --queue outgoing")

	b.run("systemd-run --unit standby --setenv " + emptyRedis + " highlander serve --id mailer -- sleep infinity")
	check(manual.Block(t, "guides/systemd.md", "$ systemctl status"))
	check(manual.Block(t, "guides/systemd.md", "$ sudo systemd-run"))

	a.write("/etc/cron.d/shop", "@every 1s nobody echo $(whoami) >/shared/guide")
	edit(manual.Block(t, "guides/systemd.md", "sudo install -m 600 /etc/highlander/example-cron.env"),
		manual.Block(t, "guides/systemd.md", "HIGHLANDER_CLUSTER=postgres://highlander@db.internal/highlander?password-file=/etc/highlander/db.password\nOPTIONS="))
	a.run(manual.Block(t, "guides/systemd.md", "sudo mv"))
	a.await("cat /shared/guide", "nobody")
}
