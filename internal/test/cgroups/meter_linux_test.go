package cgroups_test

import (
	"errors"
	"os/exec"
	"testing"

	"highlander/internal/test/cgroups"
	"highlander/internal/test/suite"
)

func TestMeterCountsDescendants(t *testing.T) {
	suite.NeedCI(t)
	meter, err := cgroups.NewMeter()
	suite.Need(t, "memory-limit", err)
	t.Cleanup(func() {
		if err := meter.Close(); err != nil {
			t.Error(err)
		}
	})

	shell := exec.CommandContext(t.Context(), "sh", "-c", "read _; dd if=/dev/zero of=/dev/null bs=30000000 count=10; exit")
	gate, err := shell.StdinPipe()
	if err := errors.Join(err, shell.Start()); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(meter.Add(shell.Process.Pid), gate.Close(), shell.Wait()); err != nil {
		t.Fatal(err)
	}

	got, err := meter.Usage()
	if err != nil {
		t.Fatal(err)
	}
	if want := shell.ProcessState.UserTime() + shell.ProcessState.SystemTime(); got.CPU < want/10 || got.CPU > 10*want {
		t.Errorf("the CPU time is %v, but the shell and dd have used %v", got.CPU, want)
	}
	if got.PeakMemory < 30e6 || got.PeakMemory > 60e6 {
		t.Errorf("the peak is %d bytes, with a buffer of 30 MB", got.PeakMemory)
	}
}
