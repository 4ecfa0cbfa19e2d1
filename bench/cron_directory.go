package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"highlander/internal/base/retry"
	"highlander/internal/test/servers"
)

// cronDirectory compares the CPU time of a crontab that is a directory of so many files with that of one file
// with the same lines.
type cronDirectory int

const linesPerFile = 5

var directorySteps = []string{"start", "reload", "`cron next`", "`cron list`", "idle minute"}

func directoryRows() (rows []measurement) {
	for _, files := range []int{5, 100} {
		title := fmt.Sprintf("CPU time for a directory of %d files, and for one file with the same lines", files)
		rows = append(rows, measurement{name: fmt.Sprint("cron-directory-", files), ofProgram: cronDirectory(files).measure, title: title, onRequest: true})
	}
	return rows
}

func (files cronDirectory) measure(ctx context.Context, _ *server, program string) (string, error) {
	const rounds = 5
	var times [2][][]time.Duration // of the directory and the file, by round and step
	for i := range 2 * rounds {
		round, err := files.round(ctx, program, i%2 == 0)
		if err != nil {
			return "", err
		}
		times[i%2] = append(times[i%2], round)
	}

	var cells []string
	for step, name := range directorySteps {
		median := func(all [][]time.Duration) float64 {
			slices.SortFunc(all, func(a, b []time.Duration) int { return cmp.Compare(a[step], b[step]) })
			return all[rounds/2][step].Seconds() * 1000
		}
		directory, file := median(times[0]), median(times[1])
		cells = append(cells, fmt.Sprintf("%s %.1f and %.1f ms (%.2f)", name, directory, file, directory/file))
	}
	return strings.Join(cells, "; "), nil
}

// write writes the crontab. Only its first job differs between versions.
func (files cronDirectory) write(path string, isDirectory bool, version int) error {
	texts := map[string]string{}
	for i := range int(files) * linesPerFile {
		file := path
		if isDirectory {
			file = filepath.Join(path, fmt.Sprintf("team-%03d", i/linesPerFile))
		}
		if i == 0 {
			texts[file] += fmt.Sprintf("# id: version-%d\n", version)
		}
		texts[file] += fmt.Sprintf("%d 3 29 2 * true report --tenant %d\n", i%60, i)
	}
	for file, text := range texts {
		if old, _ := os.ReadFile(file); string(old) == text {
			continue
		}
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
			return err
		}
	}
	return nil
}

// round returns the CPU time of each of directorySteps, on a node that is a cluster of its own.
func (files cronDirectory) round(ctx context.Context, program string, isDirectory bool) ([]time.Duration, error) {
	dir, err := os.MkdirTemp("", "highlander-bench-*")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	path, url := filepath.Join(dir, "crontab"), "gossip://"+servers.FreeAddr()+"?expect=1&patience=1m"
	if err := files.write(path, isDirectory, 1); err != nil {
		return nil, err
	}
	flags := []string{"--id", "shop", "--zone", "UTC", "--file", path}
	node := exec.CommandContext(ctx, program, append([]string{"cron", "--cluster", url}, flags...)...)
	node.Env = append(os.Environ(), "XDG_STATE_HOME="+os.DevNull) // the disk is not measured
	if err := node.Start(); err != nil {
		return nil, err
	}
	defer func() {
		_ = node.Process.Signal(syscall.SIGTERM)
		_ = node.Wait()
	}()

	// within returns the CPU time that the node uses from now until a while has passed.
	within := func(while time.Duration) time.Duration {
		before := cpuTime(node.Process.Pid)
		retry.Sleep(ctx, while)
		return cpuTime(node.Process.Pid) - before
	}
	// run returns the least CPU time of several runs of a subcommand, which must print all jobs of a version.
	run := func(version string, args ...string) (least time.Duration) {
		for range 5 {
			cmd := exec.CommandContext(ctx, program, append([]string{"cron"}, args...)...)
			out, runErr := cmd.Output()
			if runErr != nil || !bytes.Contains(out, []byte(version)) || bytes.Count(out, []byte("shop/")) < int(files)*linesPerFile {
				err = errors.Join(err, runErr, fmt.Errorf("cron %s does not print all jobs with %s", args[0], version))
				return 0
			}
			used := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
			least = min(cmp.Or(least, used), used)
		}
		return least
	}

	retry.Sleep(ctx, 4*time.Second)
	start := cpuTime(node.Process.Pid)
	next, list := run("version-1", append([]string{"next"}, flags...)...), run("version-1", "list", "--cluster", url)
	idle := 2 * within(30*time.Second) // a row has ten minutes
	err = errors.Join(err, files.write(path, isDirectory, 2))
	reload := within(2 * time.Second)
	run("version-2", "list", "--cluster", url)
	return []time.Duration{start, reload, next, list, idle}, errors.Join(err, ctx.Err())
}
