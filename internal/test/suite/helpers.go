package suite

import (
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"testing"
	"time"
)

// Timeout is how long a test waits for an event before it fails. It is far more than any event
// takes, even on an overloaded machine.
const Timeout = 3 * time.Minute

// Must ends the test if err is not nil.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// LoopbackIP returns a loopback address. On Linux it is a random one, so a port that is free there
// stays free until the test listens on it.
func LoopbackIP() string {
	if runtime.GOOS != "linux" {
		return "127.0.0.1"
	}
	return net.IPv4(127, 1+rand.N[byte](254), rand.N[byte](255), 1+rand.N[byte](254)).String()
}

// Logger returns a logger for nodes. With HIGHLANDER_TEST_LOG, it writes to standard error.
func Logger() *slog.Logger {
	if os.Getenv("HIGHLANDER_TEST_LOG") == "" {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
}
