package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"highlander/internal/base/retry"
)

var quorumHosts = []string{"127.77.0.1", "127.77.0.2", "127.77.0.3"}

// quorumEnviron returns the environment of a process on one of quorumHosts.
func quorumEnviron(host string, quorum int, key string) []string {
	url := fmt.Sprintf("gossip://%s:7946?join=%s&ports=8&quorum=%d", host, strings.Join(quorumHosts, ","), quorum)
	return append(os.Environ(), "HIGHLANDER_CLUSTER="+url, "HIGHLANDER_KEY="+key)
}

func newKey() string {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // it never fails
	return hex.EncodeToString(key)
}

// idleHosts measures three embedded hosts with so many "highlander serve" each, and nothing to do.
type idleHosts int

func quorumRows() (rows []measurement) {
	for _, processes := range []idleHosts{1, 4, 8} {
		title := fmt.Sprintf("three idle hosts with %d processes each", processes)
		rows = append(rows, measurement{name: "quorum", title: title, ofProgram: processes.compare})
	}
	return append(rows, quorumKillRows()...)
}

// idleCost is what all processes use in a second.
type idleCost struct{ cores, packets, connections float64 }

func (perHost idleHosts) compare(ctx context.Context, _ *server, program string) (string, error) {
	without, err := perHost.measure(ctx, program, 0)
	if err != nil {
		return "", err
	}
	with, err := perHost.measure(ctx, program, 2)
	processes := 3 * float64(perHost)
	return fmt.Sprintf("%.1f %% of a core with a quorum, %.1f %% without (%.2f times); each process sends %.1f and %.1f packets a second; all open %.1f and %.1f connections",
		100*with.cores, 100*without.cores, with.cores/without.cores,
		with.packets/processes, without.packets/processes, with.connections, without.connections), err
}

func (perHost idleHosts) measure(ctx context.Context, program string, quorum int) (idleCost, error) {
	ctx, cancel := context.WithCancel(ctx)
	var nodes []*exec.Cmd
	defer func() {
		cancel()
		for _, node := range nodes {
			_ = node.Wait() // it was told to end
		}
	}()

	key := newKey()
	command := func(host string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Env = quorumEnviron(host, quorum, key)
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
		return cmd
	}
	for _, id := range newIDs(int(perHost)) {
		for _, host := range quorumHosts {
			node := command(host, "serve", "--id", id, "--", "sleep", "3600")
			if err := node.Start(); err != nil {
				return idleCost{}, err
			}
			nodes = append(nodes, node)
		}
		for command(quorumHosts[0], "status", "--strict", "--check", id).Run() != nil {
			if !retry.Sleep(ctx, 500*ms) {
				return idleCost{}, fmt.Errorf("waiting for %s to run: %w", id, context.Cause(ctx))
			}
		}
	}

	retry.Sleep(ctx, settleTime)
	before, begin := usedBy(nodes), time.Now()
	retry.Sleep(ctx, idleTime)
	after, seconds := usedBy(nodes), time.Since(begin).Seconds()
	return idleCost{
		cores:       (after.cores - before.cores) / seconds,
		packets:     (after.packets - before.packets) / seconds,
		connections: (after.connections - before.connections) / seconds,
	}, context.Cause(ctx)
}

// usedBy returns the CPU seconds of some nodes and their guards so far, and the traffic of the whole machine.
func usedBy(nodes []*exec.Cmd) idleCost {
	used := idleCost{packets: networkCounter("Udp:", "OutDatagrams"), connections: networkCounter("Tcp:", "ActiveOpens")}
	for _, node := range nodes {
		used.cores += footprintOf(node.Process.Pid).cpu.Seconds()
	}
	return used
}

// networkCounter returns a counter in /proc/net/snmp, which has a line of names and a line of values
// for each protocol.
func networkCounter(protocol, name string) (value float64) {
	text, _ := os.ReadFile("/proc/net/snmp")
	var column int
	for line := range strings.Lines(string(text)) {
		switch fields := strings.Fields(line); {
		case fields[0] != protocol:
		case column > 0:
			value, _ = strconv.ParseFloat(fields[column], 64)
		default:
			column = slices.Index(fields, name)
		}
	}
	return value
}
