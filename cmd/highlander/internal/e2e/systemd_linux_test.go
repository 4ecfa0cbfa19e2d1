package e2e

import (
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"highlander/internal/test/suite"
)

// listenAsSystemd gives p a notification socket, and returns the lines that arrive there.
func listenAsSystemd(t *testing.T, p *process) *output {
	t.Helper()
	socket, err := net.ListenPacket("unixgram", "") // gets an abstract name
	must(t, err)
	p.cmd.Env = append(p.cmd.Env, "NOTIFY_SOCKET="+socket.LocalAddr().String())

	lines, ended := newOutput(t, "the notification socket"), make(chan struct{})
	go func() {
		defer close(ended)
		for buffer := make([]byte, 4096); ; {
			n, _, err := socket.ReadFrom(buffer)
			if err != nil {
				return
			}
			for line := range strings.SplitSeq(string(buffer[:n]), "\n") {
				lines.add(line, false)
			}
		}
	}()
	t.Cleanup(func() {
		_ = socket.Close()
		<-ended
	})
	return lines
}

func TestStandbyTellsSystemdThatItIsReady(t *testing.T) {
	suite.Quick(t)
	t.Parallel()
	first, second := patientPair(t)
	holder := startNode(t, first, forever)
	node := nodeIn(holder.stdout.next("runs on"))

	standby := prepareNode(t, second, forever, "--shutdown", "1m").inShell(`WATCHDOG_PID=$$ WATCHDOG_USEC=200000 exec "$@"`)
	systemd := listenAsSystemd(t, standby)
	standby.start()
	systemd.next("READY=1")
	systemd.next("STATUS=standby; hello runs on " + node)
	systemd.next("WATCHDOG=1")

	holder.signal(syscall.SIGTERM)
	systemd.next("STATUS=running hello")
	standby.stdout.next("runs on")
	standby.signal(syscall.SIGTERM)
	systemd.next("STOPPING=1")
	systemd.next("EXTEND_TIMEOUT_USEC=70000000")
	standby.exits(7)
}

// systemd fails a unit that exits before it was ready.
func TestShortCommandIsReadyBeforeItExits(t *testing.T) {
	t.Parallel()
	p := prepareNode(t, patientAlone, "true")
	systemd := listenAsSystemd(t, p)
	p.start()
	p.exits(0)
	systemd.next("READY=1")
}

func TestNodeWithoutItsClusterIsReadyAndSaysWhatItWaitsFor(t *testing.T) {
	t.Parallel()
	server := freeAddrs(t, 1)[0]
	waiting := map[*process]string{}
	for url, status := range map[string]string{
		alone + "?expect=2":           "waiting until 2 nodes are up (expect=2)",
		alone + "?quorum=2":           "waits for its quorum: it reaches 1 of the 2 nodes",
		"redis://me:s3cret@" + server: "waiting for the server redis://" + server,
	} {
		waiting[prepareNode(t, url, forever, "--restart", "always")] = status
		waiting[prepare(t, "cron", "--id", "job", "--cluster", url, "--schedule", "@daily", "true")] = status
	}
	messages := map[*process]*output{}
	for p := range waiting {
		messages[p] = listenAsSystemd(t, p)
		p.start()
	}

	for p, status := range waiting {
		messages[p].has("READY=1")
		messages[p].has("STATUS=", status)
		p.signal(syscall.SIGTERM)
		messages[p].next("STOPPING=1")
		p.exits(0)
	}
}

func TestUnitStatusShowsABadCrontabUntilItIsFixed(t *testing.T) {
	t.Parallel()
	file := writeFile(t, "crontab", "@daily true\n", 0o600)
	p := prepare(t, "cron", "--id", "shop", "--file", file, "--cluster", patientAlone)
	systemd := listenAsSystemd(t, p)
	p.start()
	systemd.next("STATUS=scheduled jobs: 1")

	must(t, os.WriteFile(file, []byte("@daily true\n61 * * * * true\n"), 0o600))
	p.signal(syscall.SIGUSR2)
	systemd.next("STATUS=scheduled jobs: 1; the crontab was not reloaded", "line 2")

	must(t, os.WriteFile(file, []byte("@daily true\n@hourly false\n"), 0o600))
	p.signal(syscall.SIGUSR2)
	if line := systemd.next("STATUS=scheduled jobs: 2"); strings.Contains(line, "reloaded") {
		t.Errorf("the problem is still shown: %s", line)
	}
}

func TestLinesHavePrioritiesOnlyInTheJournal(t *testing.T) {
	t.Parallel()
	for stream, prefixes := range map[string][3]string{
		"/proc/$$/fd/2": {"<6>", "<4>", "<3>"},
		"/proc/$$/fd/1": {}, // the journal has only standard output
	} {
		script := `JOURNAL_STREAM=$(stat -Lc %d:%i ` + stream + `) exec "$@"`
		node := prepareNode(t, patientAlone, "exit 3", "--max-restarts", "1", "--log-format", "json").inShell(script)
		node.start()
		node.exits(3)
		refused := prepare(t, "run").inShell(script)
		refused.start()
		refused.exits(2)

		for line, start := range map[string]string{
			node.stderr.next("child started"): prefixes[0] + `{"time"`,
			node.stderr.next("child failed"):  prefixes[1] + `{"time"`,
			refused.stderr.next("--id"):       prefixes[2] + "highlander: ",
		} {
			if !strings.HasPrefix(line, start) {
				t.Errorf("with the journal at %s, a line does not begin with %s: %s", stream, start, line)
			}
		}
	}
}
