//go:build unix

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"highlander/cmd/highlander/internal/cli/target"
	"highlander/cmd/highlander/internal/node"
	"highlander/internal/test/suite"
)

// Tests that count runs use a long patience: on a busy machine, the guard must not take
// highlander for frozen and restart the command.
const (
	longPatience = "patience=10m"
	patientAlone = alone + "?" + longPatience
)

// idle keeps a shell waiting in a way that lets it handle signals.
const idle = "\nwhile :; do sleep 1 & wait; done"

// patientPair returns the URLs of two nodes of a new cluster. The first does not wait for the
// second, and has to be up before that is started.
func patientPair(t *testing.T) (first, second string) {
	t.Helper()
	urls := clusterURLs(t, 2)
	return urls[0] + "&expect=1&" + longPatience, urls[1] + "&" + longPatience
}

// patientURLs is patientPair as a slice.
func patientURLs(t *testing.T) []string {
	t.Helper()
	first, second := patientPair(t)
	return []string{first, second}
}

// startStandby starts a node and waits until it has seen the holder.
func startStandby(t *testing.T, url, script string, flags ...string) *process {
	t.Helper()
	p := startNode(t, url, script, flags...)
	p.stderr.next("another node holds the id")
	return p
}

// awaitHeir waits until the cluster knows which node gets the id next.
func awaitHeir(t *testing.T, url string) {
	t.Helper()
	c, err := target.Parse("--cluster", url, suite.Logger())
	must(t, err)
	defer c.Close()
	pollUntil(t, "a node to be next", func() bool {
		report, err := c.Inspect(t.Context())
		return err == nil && len(report.IDs) == 1 && report.IDs[0].Holder.Next != ""
	})
}

// under makes p the last arguments of another command line, such as a shell's.
func (p *process) under(args ...string) *process {
	p.t.Helper()
	path, err := exec.LookPath(args[0])
	must(p.t, err)
	p.cmd.Args = append(append(args, p.cmd.Path), p.cmd.Args[1:]...)
	p.cmd.Path = path
	return p
}

// inShell has a script start p, as "$@".
func (p *process) inShell(script string) *process { return p.under("sh", "-c", script, "sh") }

// signalTwice stops a node, and sends the signal again when it counts as a second one. A third
// could kill a highlander that is exiting.
func (p *process) signalTwice(sig os.Signal) {
	p.t.Helper()
	p.signal(sig)
	p.stderr.next("stopping at a signal")
	time.Sleep(node.SignalWithin)
	p.signal(sig)
}

func pollUntil(t *testing.T, what string, done func() bool) {
	t.Helper()
	for begin := time.Now(); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Since(begin) > suite.Timeout {
			t.Fatalf("gave up waiting for %s", what)
		}
	}
}

// marker is a file by whose existence a test steers a script.
type marker struct {
	t    *testing.T
	path string
}

func newMarker(t *testing.T) marker { return marker{t, filepath.Join(t.TempDir(), "marker")} }

func (m marker) set() { must(m.t, os.WriteFile(m.path, nil, 0o644)) }

// isSet and await return shell commands.
func (m marker) isSet() string { return "test -e '" + m.path + "'" }
func (m marker) await() string { return "until " + m.isSet() + "; do sleep 0.05; done" }

// writeScript writes an executable shell script, and its directory.
func writeScript(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	syscall.ForkLock.RLock() // a process forked now would keep the file open, and so busy
	defer syscall.ForkLock.RUnlock()
	must(t, os.WriteFile(path+".new", []byte("#!/bin/sh\n"+text+"\n"), 0o755))
	must(t, os.Rename(path+".new", path))
}

func (p *process) mustHavePrinted(want string) {
	p.t.Helper()
	if got := p.stdout.all(); got != want {
		p.t.Errorf("standard output is %q, want %q", got, want)
	}
}
