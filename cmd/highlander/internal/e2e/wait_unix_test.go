//go:build unix

package e2e

import (
	"syscall"
	"testing"
	"time"
)

func TestWaitGivesUpWhileAnotherNodeRunsTheCommand(t *testing.T) {
	t.Parallel()
	first, second := patientPair(t)
	holder := startNode(t, first, forever, "--wait", "0") // the id is free
	holder.stdout.next("runs on")

	for _, c := range []struct {
		flags   string
		atLeast time.Duration
		code    int
	}{
		{flags: "--wait 0", code: 75},
		{flags: "--wait 1s", atLeast: time.Second, code: 75},
		{flags: "--wait 0 --conflict-exit-code 0", code: 0},
	} {
		begin := time.Now()
		p := startNode(t, second, "echo ran", words(c.flags)...)
		p.exits(c.code)
		p.mustHavePrinted("")
		p.stderr.has("not waiting any longer", "node-1#")
		if took := time.Since(begin); took < c.atLeast {
			t.Errorf("%s gave up after %v", c.flags, took)
		}
	}

	patient := startStandby(t, second, "echo ran", "--wait", "1h")
	holder.signal(syscall.SIGTERM)
	patient.exits(0)
	patient.mustHavePrinted("ran\n")
}

func TestWaitGivesUpOnANodeThatIsNotEligible(t *testing.T) {
	t.Parallel()
	p := startNode(t, patientAlone, "echo ran", "--wait", "0", "--only-if", "false")
	p.exits(75)
	p.mustHavePrinted("")
}

// Otherwise the jobs that cron starts during an outage would pile up, and all run afterwards.
func TestWaitFailsWhenTheClusterDoesNotAnswer(t *testing.T) {
	t.Parallel()
	embedded := startNode(t, alone+"?expect=2", "echo ran", "--wait", "0")
	server := startNode(t, "redis://"+freeAddrs(t, 1)[0], "echo ran", "--wait", "0")
	for _, p := range []*process{embedded, server} {
		p.exits(1)
		p.stderr.has("highlander: --wait 0s: no answer from the cluster within 10s")
	}
}
