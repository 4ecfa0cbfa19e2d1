package systemd

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"highlander/internal/test/manual"
	"highlander/internal/test/suite"
)

const (
	// existingUnit has settings that are right for the program alone, and wrong under highlander.
	existingUnit = `[Service]
User=nobody
ExecStart=/usr/bin/app --queue outgoing
ExecStop=/usr/bin/touch /shared/old-exec-stop
KillMode=mixed
NotifyAccess=all`

	// existingProgram logs its starts and stops. Its lock is shared by the hosts and inherited by a
	// process in another session, so a start finds any process that the previous holder has left.
	existingProgram = `#!/bin/sh
note() { echo "$1 on $(hostname)" >>/shared/app; }
exec 9>>/shared/app.lock
flock --nonblock 9 || note 'second copy'
setsid sleep infinity &
trap 'note stop; systemd-notify STOPPING=1; exit' TERM
note start
wait`
)

func dropInOfGuide(t *testing.T) string {
	t.Helper()
	return manual.Block(t, "guides/systemd.md", "[Unit]")
}

// writeDropIn adds the guide's drop-in to the unit "app", with another URL.
func writeDropIn(h host, url string) {
	h.t.Helper()
	h.write("/etc/systemd/system/app.service.d/override.conf", strings.Replace(dropInOfGuide(h.t), workerURL, url, 1))
	h.run("systemctl daemon-reload")
}

// The guide refers to the comments of the packaged unit for the reasons of these settings.
func TestDropInHasTheSettingsOfThePackagedUnit(t *testing.T) {
	unit, err := os.ReadFile(filepath.Join(manual.Root(t), "packaging", "highlander@.service"))
	suite.Must(t, err)
	shared := []string{"StartLimitIntervalSec", "Type", "ExecStop", "SuccessExitStatus", "Restart", "RestartSec",
		"Environment", "RestartPreventExitStatus", "Delegate"}
	dropIn := dropInOfGuide(t)

	for line := range strings.Lines(string(unit)) {
		name, _, _ := strings.Cut(line, "=")
		if slices.Contains(shared, name) && !strings.Contains(dropIn, "\n"+line) {
			t.Errorf("the drop-in of the guide lacks %s", line)
		}
	}
}

// TestDropIn adds the guide's drop-in to a unit that is running on two hosts, and passes the program
// back and forth. Redis stands in for the guide's PostgreSQL.
func TestDropIn(t *testing.T) {
	const url = "redis://db:6379?ttl=20s"
	dir := startHosts(t)
	a, b := host{t, dir, "a"}, host{t, dir, "b"}
	t.Cleanup(func() { logJournals(t, a, b) })

	build := exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false", "-o", filepath.Join(dir, "shared"), "./cmd/highlander")
	build.Dir = manual.Root(t)
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building highlander: %v\n%s", err, out)
	}

	for _, h := range []host{a, b} {
		h.write("/usr/bin/app", existingProgram)
		h.write("/etc/systemd/system/app.service", existingUnit)
		h.run("install /shared/highlander /usr/bin; chmod +x /usr/bin/app; systemctl start app")
		h.await("cat /shared/app", "start on "+h.name)
		writeDropIn(h, url)
	}
	a.run("systemctl stop app")
	b.run("systemctl stop app; rm /shared/app")

	// awaitHolder checks all that the program has logged since the last call.
	awaitHolder := func(holder, standby host, want string) {
		t.Helper()
		holder.await("cat /shared/app", "start on "+holder.name)
		standby.awaitStatus("app", "standby; app runs on "+holder.name)
		standby.expect("pgrep --list-full --exact 'app|sleep' || true", "")
		holder.expect("cat /shared/app; rm /shared/app", want)
	}
	a.run("systemctl start app")
	a.awaitStatus("app", "running app")
	b.run("systemctl start app")
	awaitHolder(a, b, "start on a")
	a.expect("ps -C app --no-headers --format user,args | tr -s ' '", "nobody /bin/sh /usr/bin/app --queue outgoing")
	a.run("grep '^0::.*/app.service/.' /proc/$(pgrep --exact app)/cgroup") // a cgroup of its own

	t.Log("a move")
	a.run("highlander move app --cluster '" + url + "'")
	awaitHolder(b, a, "stop on a\nstart on b")
	a.expect(show("NRestarts", "app"), "0")

	t.Log("a kill")
	b.run("kill -s KILL $(" + show("MainPID", "app") + ")")
	a.await("cat /shared/app", "start on a")
	a.run("sed -i '/^stop on b$/d' /shared/app") // systemd's SIGTERM can arrive before the guard's SIGKILL
	awaitHolder(a, b, "start on a")
	b.expect(show("NRestarts", "app"), "1")

	t.Log("a freeze")
	a.run("kill -s STOP $(" + show("MainPID", "app") + ")")
	b.await("cat /shared/app", "start on b")
	a.run("kill -s CONT $(" + show("MainPID", "app") + ")")
	awaitHolder(b, a, "start on b")

	t.Log("a stop")
	b.run("systemctl stop app")
	b.expect(show("Result", "app"), "success")
	a.await("cat /shared/app", "start on a")
	a.expect("cat /shared/app; find /shared -name old-exec-stop", "stop on b\nstart on a")

	t.Log("a URL that systemd drops, because %2 is an unknown specifier")
	a.run("rm /shared/app")
	writeDropIn(b, url+"&name=b%2Dside")
	if _, err := b.try("systemctl start app"); err == nil {
		t.Error("the unit has started without its URL")
	}
	b.await(show("ActiveState", "app"), "failed")
	b.await("journalctl --priority err --unit app", "HIGHLANDER_CLUSTER is not set")
	b.expect("find /shared -name app", "")

	t.Log("the same URL, as the guide says to write it")
	writeDropIn(b, url+"&name=b%%2Dside")
	b.run("systemctl start app")
	b.awaitStatus("app", "standby; app runs on a")
	a.await("highlander status --cluster '"+url+"'", "b-side")
}
