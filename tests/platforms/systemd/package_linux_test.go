package systemd

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const (
	// The hosts start from the last release.
	releasedVersion = "0.11.0"
	releasedCommit  = "23c5222d"

	onRedis = "HIGHLANDER_CLUSTER=redis://db:6379?ttl=6s"

	// worker notes each start and each SIGHUP in a file that has the name of its id.
	worker = `#!/bin/sh
note() { echo "$1 on $(hostname)" >>"/shared/$HIGHLANDER_ID"; }
trap 'note reload' HUP
note start
while :; do sleep 0.2; done`
)

// TestPackage follows three hosts from the package of the last release through an upgrade to the removal.
func TestPackage(t *testing.T) {
	dir := startHosts(t)
	buildPackage(t, "git archive "+releasedCommit, releasedVersion, filepath.Join(dir, "shared", "released.deb"))
	buildPackage(t, "git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T -",
		"1.0.0", filepath.Join(dir, "shared", "current.deb"))

	for _, step := range []struct {
		name string
		test func(t *testing.T, a, b host)
	}{
		{"upgrade", testUpgrade},
		{"options", testOptions},
		{"reload of a worker", testWorkerReload},
		{"take-over", testTakeOver},
		{"one URL", testOneURL},
		{"first host", testFirstHost},
		{"boot without the server", testBootWithoutServer},
		{"crash loop", testCrashLoop},
		{"reload of a crontab", testCrontabReload},
		{"bad settings", testBadSettings},
		{"status", testStatus},
		{"removal", testRemoval},
		{"guide", testGuide},
		{"hardening on a server", testHardeningOnServer},
		{"hardening in an embedded cluster", testHardeningEmbedded},
	} {
		passed := t.Run(step.name, func(t *testing.T) {
			a, b := host{t, dir, "a"}, host{t, dir, "b"}
			t.Cleanup(func() { logJournals(t, a, b) })
			step.test(t, a, b)
		})
		if !passed {
			return // each step starts from the result of the last one
		}
	}
}

// buildPackage runs "make dist" on a copy of the sources, which the command archive writes.
func buildPackage(t *testing.T, archive, version, deb string) {
	cmd := exec.Command("bash", "-euo", "pipefail", "-c", archive+` | tar -x -C "$COPY"
		make -C "$COPY" dist VERSION=v`+version+` PLATFORMS="linux/$(go env GOARCH)"
		mv "$COPY"/dist/*.deb "$DEB"`)
	cmd.Dir = "../../.."
	cmd.Env = append(os.Environ(), "COPY="+t.TempDir(), "DEB="+deb)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("building %s: %v\n%s", version, err, out)
	}
}

func logJournals(t *testing.T, hosts ...host) {
	for _, h := range hosts {
		if t.Failed() {
			out, err := h.try("journalctl --lines 40")
			t.Logf("the journal of %s: %v\n%s", h.name, err, out)
		}
	}
}

// testUpgrade leaves the worker "mailer" and the crontab "shop" enabled on both hosts.
func testUpgrade(_ *testing.T, a, b host) {
	const units = "highlander@mailer highlander-cron@shop"
	for _, h := range []host{a, b} {
		h.run("dpkg --install /shared/released.deb")
		h.write("/usr/local/bin/worker", worker)
		h.write("/etc/highlander/mailer.env", onRedis, "COMMAND=/bin/sh /usr/local/bin/worker")
		h.write("/etc/highlander/shop.env", onRedis)
		h.write("/etc/highlander/shop.crontab", "@daily root true")
		h.run("systemctl enable --now " + units)
		a.await("cat /shared/mailer", "start on a")
	}

	for _, h := range []host{b, a} {
		pids := h.run(show("MainPID", units))
		h.run("dpkg --install /shared/current.deb")
		h.run("dpkg --install /shared/current.deb") // with the current scripts on both sides

		// rpm passes the number of versions that remain.
		h.run("cd /var/lib/dpkg/info; ./highlander.postinst 2; ./highlander.prerm 1; ./highlander.postrm 1")

		h.expect(show("MainPID", units), pids)
		h.expect("systemctl is-enabled "+units, "enabled\nenabled")
	}
	a.expect("cat /shared/mailer", "start on a")

	b.run("systemctl restart " + units)
	b.awaitStatus("highlander@mailer", "standby; mailer runs on a")
	a.run("systemctl restart " + units)
	a.awaitStatus("highlander@mailer", "standby; mailer runs on b")
	a.await("cat /shared/mailer", "start on b")
	a.expect("cat /shared/mailer", "start on a\nstart on b")
}

// testOptions tries programs that finish, fail or are missing, with the OPTIONS that say what happens then.
func testOptions(_ *testing.T, a, _ host) {
	const once = `COMMAND=/bin/sh -c "echo ran >>/shared/$HIGHLANDER_ID"`
	a.write("/etc/highlander/held.env", onRedis, once, "OPTIONS=--when-done hold")
	a.write("/etc/highlander/once.env", once, "OPTIONS=--cluster redis://db:6379 --wait 0 --restart on-failure")
	a.write("/etc/systemd/system/highlander@once.service.d/once.conf", "[Service]", "Restart=on-failure")
	a.write("/etc/highlander/code2.env", onRedis, `COMMAND=/bin/sh -c "exit 2"`, "OPTIONS=--restart no")
	a.write("/etc/highlander/impatient.env", onRedis, "COMMAND=/bin/false", "OPTIONS=--backoff 0 --max-restarts 1")
	a.write("/etc/highlander/late.env", onRedis, "COMMAND=/usr/local/bin/late")
	a.run("systemctl daemon-reload; systemctl start highlander@held highlander@once")
	a.run("systemctl start --no-block highlander@code2 highlander@impatient highlander@late")

	a.awaitStatus("highlander@held", "held is done")
	a.await(show("ActiveState", "highlander@once"), "inactive")
	for _, name := range []string{"code2", "impatient", "late"} {
		a.await("test $("+show("NRestarts", "highlander@"+name)+") -ge 2", "")
	}
	a.run("install /usr/local/bin/worker /usr/local/bin/late")
	a.awaitStatus("highlander@late", "running late")

	a.expect("cat /shared/held /shared/once", "ran\nran")
	a.run("systemctl stop highlander@held highlander@code2 highlander@impatient highlander@late")
}

func testWorkerReload(_ *testing.T, a, b host) {
	a.run("systemctl reload highlander@mailer")
	b.run("systemctl reload highlander@mailer")
	b.await("cat /shared/mailer", "reload on b")
	b.expect("cat /shared/mailer", "start on a\nstart on b\nreload on b")
	a.expect(show("NRestarts", "highlander@mailer"), "0")
}

func testTakeOver(_ *testing.T, a, b host) {
	a.run("rm /shared/mailer")
	b.run("systemctl stop highlander@mailer")
	a.await("cat /shared/mailer", "start on a")
	b.run("systemctl start highlander@mailer")
	b.awaitStatus("highlander@mailer", "standby; mailer runs on a")

	// The rebooted host starts to wait later than the other one.
	a.control("reboot", a.name)
	a.awaitStatus("highlander@mailer", "standby; mailer runs on b")
	b.await("cat /shared/mailer", "start on b")
	b.expect("cat /shared/mailer", "start on a\nstart on b")
}

func testFirstHost(_ *testing.T, a, b host) {
	const url = "gossip://0.0.0.0:7001?expect=2&join=h1,h2&key-file=/etc/highlander/cluster.key"
	a.write("/etc/highlander/pair.env", "HIGHLANDER_CLUSTER="+url, "COMMAND=/bin/sleep infinity")
	b.write("/etc/highlander/pair.env", "HIGHLANDER_CLUSTER="+url, "COMMAND=/bin/sleep infinity")

	a.run("systemctl enable --now highlander@pair")
	a.expect(show("StatusText", "highlander@pair"), "waiting until 2 nodes are up (expect=2)")
	b.run("systemctl enable --now highlander@pair")
	a.await("highlander status --check pair --cluster '"+url+"'", "")
	a.expect(show("NRestarts", "highlander@pair"), "0")
}

func testBootWithoutServer(_ *testing.T, a, _ host) {
	a.control("redis", "stop")
	a.control("reboot", a.name)
	for _, unit := range []string{"highlander@mailer", "highlander-cron@shop"} {
		a.expect(show("ActiveState", unit), "active")
		a.expect(show("NRestarts", unit), "0")
		a.awaitStatus(unit, "waiting for the server redis://db:6379")
	}

	a.control("redis", "start")
	a.awaitStatus("highlander@mailer", "mailer")
	a.awaitStatus("highlander-cron@shop", "scheduled jobs: 1")
}

func testCrashLoop(t *testing.T, a, _ host) {
	// As in the manual: the example makes any exit a failure.
	a.write("/tmp/settings", onRedis, `COMMAND=/bin/echo "nothing to do"`)
	a.run("sed s/^#OPTIONS/OPTIONS/ /etc/highlander/example.env /tmp/settings >/etc/highlander/text.env")
	a.write("/usr/local/bin/curl", "#!/bin/sh", `echo "$HIGHLANDER_STATE: $3" >>/shared/messages`) // for its --notify
	a.run("chmod +x /usr/local/bin/curl")
	defer a.run("rm /usr/local/bin/curl")
	a.write("/etc/highlander/json.env", onRedis, `COMMAND=/bin/sh -c "printf unfinished; exit 1"`, "OPTIONS=--log-format json")
	a.run("systemctl start highlander@text highlander@json")
	defer a.run("systemctl stop highlander@text highlander@json")

	const journal = "journalctl --output cat --identifier highlander --unit highlander@"
	for _, name := range []string{"text", "json"} {
		warnings := a.await(journal+name+" --priority warning", "backing off")
		if strings.Contains(warnings, "child started") {
			t.Errorf("the warnings of %s have other lines:\n%s", name, warnings)
		}
	}
	a.await("journalctl --unit highlander@text --output cat | grep -x 'nothing to do'", "")
	a.await("cat /shared/messages", "problem: text: crash loop")
	for line := range strings.SplitSeq(a.run(journal+"json"), "\n") {
		if isOutput := strings.ReplaceAll(line, "unfinished", "") == ""; line == "" || (!isOutput && !json.Valid([]byte(line))) {
			t.Errorf("the journal has %q", line)
		}
	}
}

func testCrontabReload(_ *testing.T, a, _ host) {
	a.write("/etc/highlander/shop.crontab", "@daily root true", "61 * * * * root true")
	a.run("systemctl reload highlander-cron@shop")
	a.awaitStatus("highlander-cron@shop", "scheduled jobs: 1; the crontab was not reloaded: /etc/highlander/shop.crontab: line 2")
	a.await("journalctl --priority err --unit highlander-cron@shop", "line 2")

	a.write("/etc/highlander/shop.crontab", "@daily root true", "1 * * * * root false")
	a.run("systemctl reload highlander-cron@shop")
	a.awaitStatus("highlander-cron@shop", "scheduled jobs: 2")
	a.expect(show("StatusText", "highlander-cron@shop"), "scheduled jobs: 2")

	a.run("cd /etc/highlander && mkdir new && mv shop.crontab new/shop && mv new shop.crontab")
	a.write("/etc/highlander/shop.crontab/billing", "@daily root echo")
	a.awaitStatus("highlander-cron@shop", "scheduled jobs: 3")
	a.run("cd /etc/highlander && mv shop.crontab old && mv old/shop shop.crontab && rm -r old")
	a.awaitStatus("highlander-cron@shop", "scheduled jobs: 2")
}

// testBadSettings leaves failed units behind.
func testBadSettings(t *testing.T, a, _ host) {
	a.write("/etc/highlander/nourl.env", "COMMAND=/bin/true")
	a.write("/etc/highlander/nourl.crontab", "@daily root true")
	a.write("/etc/highlander/typo.env", onRedis, "COMMAND=/bin/true", "OPTIONS=--shutdwon 1s")
	for unit, cause := range map[string]string{
		"highlander@nourl":      "HIGHLANDER_CLUSTER is not set",
		"highlander-cron@nourl": "HIGHLANDER_CLUSTER is not set",
		"highlander@typo":       "--shutdwon",
		"highlander@nofile":     "the command is missing",
	} {
		if _, err := a.try("systemctl start " + unit); err == nil {
			t.Errorf("%s has started", unit)
		}
		a.await(show("ActiveState", unit), "failed")
		a.expect(show("NRestarts", unit), "0")
		a.await("journalctl --priority err --unit "+unit, cause)
		_, name, _ := strings.Cut(unit, "@")
		a.await("journalctl --priority err --unit "+unit, "Check /etc/highlander/"+name+".env: it must set HIGHLANDER_CLUSTER=")
	}
	a.expect("journalctl --unit highlander@code2 --unit highlander@mailer | grep 'Check /etc' || true", "")
}

// testStatus runs the command that the error of status suggests.
func testStatus(t *testing.T, _, b host) {
	out, err := b.try("highlander status")
	_, suggested, found := strings.Cut(out, "as in: ")
	if err == nil || !found {
		t.Fatalf("status says %q", out)
	}
	b.await(suggested+" --check mailer", "mailer")
}

func testRemoval(_ *testing.T, a, b host) {
	const remains = `systemctl list-units --all --no-legend '*highlander*'
		find /etc/systemd /run/systemd/system -type l -name '*highlander*'
		ps -C highlander,hl-guard --no-headers || true`
	b.run("systemctl stop highlander@mailer")
	a.awaitStatus("highlander@mailer", "running mailer")
	b.run("systemctl start highlander@mailer")

	a.run("dpkg --remove highlander")
	a.expect(remains, "")
	b.awaitStatus("highlander@mailer", "running mailer")

	a.run("dpkg --purge highlander")
	a.run("test -s /etc/highlander/mailer.env; test -d /var/lib/highlander/mailer; test ! -e /etc/highlander/example.env")
	a.run("test ! -e /etc/needrestart")

	// As rpm does it.
	b.run("cd /var/lib/dpkg/info; ./highlander.prerm 0; rm /usr/lib/systemd/system/highlander*; ./highlander.postrm 0")
	b.expect(remains, "")
}
