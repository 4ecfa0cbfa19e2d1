package systemd

import (
	"testing"

	"highlander/internal/test/manual"
)

const (
	hardenedUnit = "highlander@hardened"

	// hardenedProgram is the worker with a daemon. The hosts share the lock, and the daemon inherits
	// it, so a start finds a daemon that the previous holder has left.
	//
	// The program also opens a netlink socket. An embedded node needs one to list the addresses of its
	// host, but only after an address has changed.
	hardenedProgram = `exec 9>>/shared/hardened.lock
flock --nonblock 9 || echo 'second copy' >>/shared/hardened
perl -e 'socket S, 16, 3, 0 or exit 1' || echo 'no netlink' >>/shared/hardened
(setsid sleep infinity &)
exec sh /usr/local/bin/worker`
)

// testHardeningOnServer leaves the package installed on both hosts.
func testHardeningOnServer(t *testing.T, a, b host) {
	startPostgres(t, a.dir)
	for _, h := range []host{a, b} {
		h.run("dpkg --install /shared/current.deb")
		h.run("echo change-me | install -m 640 -g highlander /dev/stdin /etc/highlander/db.password")
	}
	url := throughSocket(workerURL) + "&ttl=10m" // no wait of the test lasts until a lease expires
	checkHardenedWorker(t, a, b, url)

	t.Log("a kill of highlander and its guard, which only the life file proves")
	b.run("pids=$(pgrep --exact 'highlander|hl-guard'); kill -s STOP $pids; kill -s KILL $pids")
	b.await(show("NRestarts", hardenedUnit), "2")
	b.awaitStatus(hardenedUnit, "standby")
	a.await("highlander status --cluster '"+url+"'", "NODES (2)")
	stopHardenedWorker(a, b)
}

// testHardeningEmbedded uses the key that testOneURL has left.
func testHardeningEmbedded(t *testing.T, a, b host) {
	checkHardenedWorker(t, a, b, "gossip://0.0.0.0:7946?join=h1,h2&key-file=/etc/highlander/cluster.key&ports=8")
	a.run("test -s /var/lib/highlander/hardened/*/highlander.json") // the state folder
	stopHardenedWorker(a, b)
}

// checkHardenedWorker starts a worker with the guide's hardening on both hosts, and passes it back and
// forth. It leaves a as the holder, and b as a standby that systemd has restarted once.
func checkHardenedWorker(t *testing.T, a, b host, url string) {
	const dropIns = "/etc/systemd/system/" + hardenedUnit + ".service.d/"
	for _, h := range []host{a, b} {
		h.write("/usr/local/bin/hardened", hardenedProgram)
		h.write("/etc/highlander/hardened.env", "HIGHLANDER_CLUSTER="+url, "COMMAND=/bin/sh /usr/local/bin/hardened", "OPTIONS=--http 127.0.0.1:7980")
		h.write(dropIns+"override.conf", manual.Block(t, "guides/systemd.md", "[Service]\nNoNewPrivileges="))
		h.write(dropIns+"shared.conf", "[Service]", "ReadWritePaths=/shared")
		h.run("systemctl daemon-reload")
	}
	a.run("cd /shared; install -m 666 /dev/null hardened; install -m 666 /dev/null hardened.lock")
	a.expect("systemd-analyze verify --man=no "+hardenedUnit+".service", "") // no misspelt setting
	a.run("systemd-analyze security --threshold 25 " + hardenedUnit)

	// awaitHolder checks all that the program has logged since the last call.
	awaitHolder := func(holder, standby host) {
		t.Helper()
		holder.await("cat /shared/hardened", "start on "+holder.name)
		standby.awaitStatus(hardenedUnit, "standby; hardened runs on "+holder.name)
		holder.expect("cat /shared/hardened; : >/shared/hardened", "start on "+holder.name)
	}
	a.run("systemctl start " + hardenedUnit)
	a.awaitStatus(hardenedUnit, "running hardened")
	b.run("systemctl start " + hardenedUnit)
	awaitHolder(a, b)

	daemon := a.await("pgrep --full --exact 'sleep infinity'", "")
	a.expect("grep '^NoNewPrivs:\\|^Seccomp:' /proc/"+daemon+"/status", "NoNewPrivs:\t1\nSeccomp:\t2")
	a.run("nsenter --mount --target " + daemon + " test ! -w /var/lib")
	a.run("grep '^0::.*/" + hardenedUnit + ".service/.' /proc/" + daemon + "/cgroup") // a cgroup of its own
	a.await(`bash -c 'exec 3<>/dev/tcp/127.0.0.1/7980; printf "GET /readyz HTTP/1.0\r\nHost: localhost\r\n\r\n" >&3; cat <&3'`, "200 OK")

	t.Log("a reload")
	a.run("systemctl reload " + hardenedUnit)
	a.await("cat /shared/hardened", "reload on a")
	a.run(": >/shared/hardened")

	t.Log("a move")
	a.run("highlander move hardened --cluster '" + url + "'")
	awaitHolder(b, a)

	t.Log("a kill")
	b.run("kill -s KILL $(" + show("MainPID", hardenedUnit) + ")")
	awaitHolder(a, b)
	a.expect(show("NRestarts", hardenedUnit), "0")
}

func stopHardenedWorker(hosts ...host) {
	for _, h := range hosts {
		h.run("systemctl stop " + hardenedUnit)
		h.expect(show("Result", hardenedUnit), "success")
	}
}
