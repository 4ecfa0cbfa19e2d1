package systemd

import (
	"strings"
	"testing"

	"highlander/internal/test/manual"
)

// testOneURL follows the guide of the embedded cluster with two workers and a crontab on three hosts.
// Host c joins with the last release, and is upgraded on the way. The test leaves only the key behind,
// and removes the package from c.
func testOneURL(t *testing.T, a, b host) {
	units := []string{"highlander@indexer", "highlander@sender", "highlander-cron@reports"}
	allUnits := strings.Join(units, " ")
	url := strings.TrimSpace(manual.Block(t, "clusters/embedded.md", "HIGHLANDER_CLUSTER="))
	highlander := url + " highlander "
	checkWork := "for id in indexer sender reports/tick; do " + highlander + "status --check $id; done"
	c := host{t, a.dir, "c"}
	hosts := []host{a, b, c}
	awaitAllUnits := func() {
		a.await(highlander+`status --json | grep -o '"10[.0-9]*:79[0-9]*"' | sort -u | wc -l`, "9")
		a.await(checkWork, "")
	}

	c.control("reboot", c.name)
	c.run("dpkg --install /shared/released.deb")
	c.write("/usr/local/bin/worker", worker)
	a.run(manual.Block(t, "clusters/embedded.md", "head -c 32 /dev/urandom | base64 | install"))
	a.run("cp /etc/highlander/cluster.key /shared")
	for i, h := range hosts {
		h.run("install -m 600 -o highlander /shared/cluster.key /etc/highlander")
		for _, id := range []string{"indexer", "sender"} {
			h.write("/etc/highlander/"+id+".env", url,
				`COMMAND=/bin/sh -c "flock -n -E 9 /shared/$HIGHLANDER_ID.lock sh /usr/local/bin/worker; [ $? != 9 ] || touch /shared/twice"`)
		}
		h.write("/etc/highlander/reports.env", url)
		h.write("/etc/highlander/reports.crontab", "# id: tick", "@every 1s root echo $HIGHLANDER_TICK >>/shared/ticks")
		h.run("systemctl start " + units[i]) // a different unit has the first port of each host
		h.run("systemctl enable --now " + allUnits)
	}
	awaitAllUnits()
	a.await("cat /shared/indexer /shared/sender /shared/ticks", "")
	b.run(highlander + "run --id migrate -- touch /shared/migrated; rm /shared/migrated")

	a.run("systemctl stop " + allUnits)
	b.run("systemctl restart " + allUnits)
	a.await(checkWork, "")
	a.run("systemctl start " + allUnits)
	awaitAllUnits()

	// The upgrade restarts nothing, so the old release writes the state folders from which c starts below.
	pids := c.run(show("MainPID", allUnits))
	c.run("dpkg --install /shared/current.deb")
	c.expect(show("MainPID", allUnits), pids)

	// Only the state folders have the pause. After a reboot, a host must still count as one.
	a.run(highlander + "cron pause reports/tick")
	b.run("systemctl stop " + allUnits)
	c.run("systemctl stop " + allUnits)
	a.control("reboot", a.name)
	a.await(highlander+"status || true", "quorum")
	b.run("systemctl start " + allUnits)
	c.run("systemctl start " + allUnits)
	a.await(highlander+"cron list", "paused")
	ticks := a.run("wc -l </shared/ticks")
	a.await(highlander+"cron resume reports/tick", "")
	a.await("test $(wc -l </shared/ticks) -gt "+ticks, "")
	awaitAllUnits()

	for _, h := range hosts {
		h.expect(show("NRestarts", allUnits)+" | grep . | sort -u", "0")
		h.run("systemctl disable --now " + allUnits + "; cd /etc/highlander; rm indexer.env sender.env reports.*")
		h.run("cd /var/lib; rm -r highlander/indexer highlander/sender highlander-cron/reports")
	}
	c.run("dpkg --purge highlander")
	a.expect("sort /shared/ticks | uniq -d; find /shared -name twice", "")
	a.run("cd /shared; rm indexer sender ticks")
}
