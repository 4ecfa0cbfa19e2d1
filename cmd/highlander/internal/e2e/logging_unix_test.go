//go:build unix

package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"highlander/cmd/highlander/internal/node"
)

// newPipe returns the ends of a pipe, which are closed with the test.
func newPipe(t *testing.T) (r, w *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	must(t, err)
	t.Cleanup(func() {
		r.Close()
		w.Close()
	})
	return r, w
}

// fill writes to a pipe until it takes no more.
func fill(t *testing.T, pipe *os.File) {
	t.Helper()
	fd := int(pipe.Fd())
	must(t, syscall.SetNonblock(fd, true))
	for {
		_, err := syscall.Write(fd, []byte("\n"))
		if errors.Is(err, syscall.EAGAIN) {
			break
		}
		must(t, err)
	}
	must(t, syscall.SetNonblock(fd, false)) // so does whoever gets it
}

// takesPart checks that holder runs the command once, and keeps it while a standby dies and returns,
// which gives holder something to log. After a wait, holder must stop the command at a SIGTERM, hand
// it over, and exit as the command does.
func takesPart(t *testing.T, holder *process, standbyURL string, wait time.Duration) {
	t.Helper()
	holder.start()
	holder.stdout.next("hello runs on")
	killed := startStandby(t, standbyURL, forever)
	killed.signal(os.Kill)
	killed.exits(-1)
	next := startStandby(t, standbyURL, forever)
	time.Sleep(wait)
	next.mustHavePrinted("")

	holder.signal(syscall.SIGTERM)
	next.stdout.next("hello runs on")
	holder.exits(7)
	if n := holder.stdout.count("hello runs on"); n != 1 {
		t.Errorf("the command has run %d times on the first node", n)
	}
}

// A terminal that was stopped with Ctrl-S, or a collector that stands still.
func TestHandOverWorksThoughNobodyReadsTheLog(t *testing.T) {
	t.Parallel()
	urls := clusterURLs(t, 2)
	holder := prepareNode(t, urls[0]+"&expect=1", forever)
	_, log := newPipe(t)
	fill(t, log)
	holder.cmd.Stderr = log
	takesPart(t, holder, urls[1], node.DefaultPatience+2*time.Second) // longer than a silent node is waited for
}

func TestNodeTakesOverThoughNobodyReadsItsLog(t *testing.T) {
	t.Parallel()
	firstURL, secondURL := patientPair(t)
	first := startNode(t, firstURL, forever)
	first.stdout.next("hello runs on")
	second := prepareNode(t, secondURL, forever, "--log-level", "debug")
	_, log := newPipe(t)
	fill(t, log)
	second.cmd.Stderr = log
	second.start()
	first.stderr.next("node joined")
	first.signal(os.Kill)
	second.stdout.next("hello runs on")
	second.signal(syscall.SIGTERM)
	second.exits(7)
}

// The usage error of a program whose log hangs is no reason to stay.
func TestLastLineThatNobodyReadsDoesNotKeepTheProgram(t *testing.T) {
	t.Parallel()
	p := prepare(t, "run")
	_, log := newPipe(t)
	fill(t, log)
	p.cmd.Stderr = log
	p.start()
	p.exits(2)
}

// Nor does the file of events hold anything up, whether it is a FIFO without a reader
// or when it is full.
func TestHandOverWorksThoughNobodyReadsTheEvents(t *testing.T) {
	t.Parallel()
	for name, full := range map[string]bool{"and nobody opens it": false, "and it is full": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			events := filepath.Join(t.TempDir(), "events")
			must(t, syscall.Mkfifo(events, 0o600))
			if full {
				pipe, err := os.OpenFile(events, os.O_RDWR, 0)
				must(t, err)
				defer pipe.Close()
				fill(t, pipe)
			}
			first, second := patientPair(t)
			takesPart(t, prepareNode(t, first, forever, "--events", events), second, 0)
		})
	}
}

// The collector has ended: each line that highlander logs gets it a SIGPIPE. What
// the command starts is ended by that signal as ever, which yes depends on.
func TestHandOverWorksAfterTheLogReaderHasExited(t *testing.T) {
	t.Parallel()
	first, second := patientPair(t)
	holder := prepareNode(t, first, `exec 3>&1; (yes; echo "yes ended with $?" >&3) | head -n 1; `+forever)
	collector, log := newPipe(t)
	must(t, collector.Close())
	holder.cmd.Stderr = log
	takesPart(t, holder, second, 0)
	holder.stdout.has("yes ended with 141") // 128 and SIGPIPE
}
