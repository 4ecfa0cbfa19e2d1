package node

import (
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"highlander/internal/test/suite"
)

// notifierWithSocket returns a notifier, and a function that waits for its next message.
func notifierWithSocket(t *testing.T) (*Notifier, func() string) {
	socket, err := net.ListenPacket("unixgram", "") // gets an abstract name
	suite.Must(t, err)
	t.Cleanup(func() { _ = socket.Close() })
	suite.Must(t, socket.SetDeadline(time.Now().Add(suite.Timeout)))
	t.Setenv("NOTIFY_SOCKET", socket.LocalAddr().String())

	return newNotifier(slog.New(slog.DiscardHandler)), func() string {
		buffer := make([]byte, 64<<10)
		n, _, err := socket.ReadFrom(buffer)
		suite.Must(t, err)
		return string(buffer[:n])
	}
}

func TestNotifierSendsOnlyChanges(t *testing.T) {
	n, next := notifierWithSocket(t)
	n.Report(false, "waiting")
	n.Report(false, "waiting")
	n.Report(true, "running")
	n.SetProblem("bad\nREADY=1")
	n.Report(true, "running")
	n.Report(false, "waiting")
	n.SetProblem("")

	for _, want := range []string{
		"STATUS=waiting", "READY=1\nSTATUS=running", `STATUS=running; bad\nREADY=1`, `STATUS=waiting; bad\nREADY=1`, "STATUS=waiting",
	} {
		if got := next(); got != want {
			t.Fatalf("systemd gets %q, not %q", got, want)
		}
	}
}

func TestLongStatusIsShortenedForSystemd(t *testing.T) {
	n, next := notifierWithSocket(t)
	n.Report(false, strings.Repeat("ü", 4096))
	if got := next(); len(got) > 4096 || !utf8.ValidString(got) {
		t.Errorf("systemd would ignore these %d bytes: %q", len(got), got)
	}
}
