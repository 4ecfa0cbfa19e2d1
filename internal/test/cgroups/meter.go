package cgroups

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Meter counts what processes and their descendants use, without a limit. A process cannot be in
// a Meter and in a [Group] at once.
type Meter struct {
	cpu, memory *Group // the same group with cgroup v2
}

// Usage is what the processes of a [Meter] have used so far.
type Usage struct {
	CPU        time.Duration
	PeakMemory int64 // in bytes, with the kernel's memory and the files that they were first to read
}

// NewMeter creates a meter. With cgroup v2, it needs Linux 5.19.
func NewMeter() (*Meter, error) {
	memory, err := newGroupWith("memory", nil)
	if err != nil {
		return nil, err
	}
	if isV2() {
		return &Meter{cpu: memory, memory: memory}, nil
	}

	cpu, err := newGroupWith("cpuacct", nil)
	if err != nil {
		return nil, errors.Join(err, memory.Close())
	}
	return &Meter{cpu: cpu, memory: memory}, nil
}

// Add moves a process into the meter. The memory that it already has is not counted.
func (m *Meter) Add(pid int) error { return errors.Join(m.cpu.Add(pid), m.memory.Add(pid)) }

// Usage reads the meter.
func (m *Meter) Usage() (Usage, error) {
	cpuFile, unit, peakFile := "cpuacct.usage", time.Nanosecond, "memory.max_usage_in_bytes"
	if m.cpu == m.memory {
		cpuFile, unit, peakFile = "cpu.stat", time.Microsecond, "memory.peak"
	}
	cpu, cpuErr := m.cpu.firstNumber(cpuFile)
	peak, peakErr := m.memory.firstNumber(peakFile)
	return Usage{CPU: time.Duration(cpu) * unit, PeakMemory: peak}, errors.Join(cpuErr, peakErr)
}

// Close moves the remaining processes out of the meter, and removes it.
func (m *Meter) Close() error { return errors.Join(m.cpu.Close(), m.memory.Close()) }

func (g *Group) firstNumber(file string) (n int64, err error) {
	text, err := os.ReadFile(filepath.Join(g.dir, file))
	if err != nil {
		return 0, err
	}
	if _, err := fmt.Sscan(strings.TrimPrefix(string(text), "usage_usec"), &n); err != nil {
		return 0, fmt.Errorf("read %s: %w", file, err)
	}
	return n, nil
}
