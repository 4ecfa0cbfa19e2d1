package e2e

import (
	"net"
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

func TestNodeIsNotReadyBeforeItHasReachedTheCluster(t *testing.T) {
	t.Parallel()
	for url, status := range map[string]string{
		alone + "?expect=2":             "joining the cluster",
		"redis://" + freeAddrs(t, 1)[0]: "waiting for the cluster to answer",
	} {
		p := prepareNode(t, url, forever)
		systemd := listenAsSystemd(t, p)
		p.start()
		systemd.next("STATUS=" + status)
		p.signal(syscall.SIGTERM)
		systemd.next("STOPPING=1")
		p.exits(0)
		if systemd.count("READY") > 0 {
			t.Errorf("%s: it was ready:\n%s", url, systemd.all())
		}
	}
}
