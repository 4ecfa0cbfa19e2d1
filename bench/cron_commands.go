package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/fleet"
)

// manyCommands measures one "highlander cron" whose commands are all due at once.
type manyCommands struct {
	jobs, ticks int
	period      time.Duration
}

// sleep is how long each command takes.
func (m manyCommands) sleep() time.Duration { return m.period * 6 / 10 }

func hundredCommands() measurement {
	m := manyCommands{jobs: 100, ticks: 5, period: 10 * time.Second}
	return measurement{name: "cron-commands", title: "`highlander cron` with 100 commands at once", ofProgram: m.measure, ownServer: true}
}

// footprint is what highlander and its guards take, without the commands.
type footprint struct {
	pss, pageTables int // bytes
	guards          int
	cpu             time.Duration
}

func (m manyCommands) measure(ctx context.Context, s *server, program string) (string, error) {
	dir, err := os.MkdirTemp("", "highlander-bench-*")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	node, err := m.command(ctx, program, s.url, filepath.Join(dir, "crontab"))
	if err != nil {
		return "", err
	}

	log, logWriter := io.Pipe()
	node.Stderr = logWriter
	if err := node.Start(); err != nil {
		return "", err
	}
	starts := make(chan runStart, m.jobs)
	go readStarts(ctx, log, starts)
	defer func() {
		cancel()
		_ = node.Wait()
		_ = logWriter.Close()
	}()

	times, err := tickLatency(m).collect(ctx, starts)
	if err != nil {
		return "", err
	}
	slices.Sort(times)

	// The commands of the last tick are sleeping now.
	tick := time.Now().Truncate(m.period)
	retry.Sleep(ctx, m.period/20)
	before, begin := footprintOf(node.Process.Pid), time.Now()
	retry.Sleep(ctx, m.period/5)
	f := footprintOf(node.Process.Pid)
	if time.Since(tick) >= m.sleep() {
		return "", errors.New("some commands ended before they were measured")
	}
	return fmt.Sprintf("%d MB with %d guards, and %.1f MB of page tables; %.1f %% of a core; the last starts %s after the tick (the slowest of %d ticks: %s)",
		f.pss/1e6, f.guards, float64(f.pageTables)/1e6, 100*(f.cpu-before.cpu).Seconds()/time.Since(begin).Seconds(),
		fleet.Format(times[len(times)/2]), len(times), fleet.Format(slices.Max(times))), nil
}

// command writes the crontab, and returns the node that runs it until ctx ends.
func (m manyCommands) command(ctx context.Context, program, url, file string) (*exec.Cmd, error) {
	ids := newIDs(m.jobs)
	var crontab strings.Builder
	for _, id := range ids {
		fmt.Fprintf(&crontab, "# id: %s\n@every %v echo $HIGHLANDER_TICK; exec sleep %v\n", id, m.period, m.sleep().Seconds())
	}
	if url == "" {
		url = "gossip://?label=" + ids[0]
	}

	node := exec.CommandContext(ctx, program, "cron", "--file", file, "--log-format", "json")
	node.Env = append(os.Environ(), "HIGHLANDER_CLUSTER="+url)
	node.Cancel = func() error { return node.Process.Signal(syscall.SIGTERM) }
	node.WaitDelay = m.period
	return node, os.WriteFile(file, []byte(crontab.String()), 0o600)
}

// readStarts reads the log to its end, and reports the first line of each command until ctx ends.
func readStarts(ctx context.Context, log io.Reader, starts chan<- runStart) {
	for lines := bufio.NewScanner(log); lines.Scan(); {
		var record struct {
			Time time.Time
			Tick time.Time `json:"line"`
		}
		if json.Unmarshal(lines.Bytes(), &record) != nil || record.Tick.IsZero() {
			continue
		}
		select {
		case starts <- runStart{tick: record.Tick, late: record.Time.Sub(record.Tick)}:
		case <-ctx.Done():
		}
	}
}

// footprintOf adds up a process and its children, on Linux.
func footprintOf(pid int) (f footprint) {
	statuses, _ := filepath.Glob("/proc/[0-9]*/status")
	for _, status := range statuses {
		id, isGuard := procField(status, "Pid:"), procField(status, "PPid:") == pid
		if id != pid && !isGuard {
			continue
		}
		f.pss += 1024 * procField(filepath.Join(filepath.Dir(status), "smaps_rollup"), "Pss:")
		f.pageTables += 1024 * procField(status, "VmPTE:")
		f.cpu += cpuTime(id)
		if isGuard {
			f.guards++
		}
	}
	return f
}

// procField returns the number after a key in a file such as /proc/PID/status, or 0.
func procField(file, key string) (n int) {
	text, _ := os.ReadFile(file)
	_, rest, _ := strings.Cut(string(text), "\n"+key)
	_, _ = fmt.Sscan(rest, &n)
	return n
}
