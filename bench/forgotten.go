package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"time"

	"highlander"
	"highlander/cron"
)

const (
	jobsAtOnce = 500
	statusRuns = 5
)

// forgottenRows returns the rows for the cost of jobs that were removed.
func forgottenRows() []measurement {
	row := func(jobs int) measurement {
		title := fmt.Sprintf("a new node and `highlander status`, after %d jobs were forgotten", jobs)
		return measurement{name: fmt.Sprint("forgotten-", jobs), series: "forgotten", title: title, ofProgram: forgottenJobs(jobs).measure, ownServer: true}
	}
	return []measurement{row(0), row(3000), row(30_000)}
}

// forgottenJobs measures the command on a server where so many jobs have run once and were removed.
type forgottenJobs int

func (jobs forgottenJobs) measure(ctx context.Context, s *server, program string) (string, error) {
	if err := jobs.runAndRemove(ctx, s); err != nil {
		return "", err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	command := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Env = append(os.Environ(), "HIGHLANDER_CLUSTER="+s.url)
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
		return cmd
	}

	node := command("serve", "--id", newIDs(1)[0], "--", "sh", "-c", "echo started; exec sleep 3600")
	output, err := node.StdoutPipe()
	if err != nil {
		return "", err
	}
	if err := node.Start(); err != nil {
		return "", err
	}
	defer func() {
		cancel()
		_ = node.Wait()
	}()
	if _, err := bufio.NewReader(output).ReadString('\n'); err != nil {
		return "", fmt.Errorf("waiting for the node's command to start: %w", err)
	}

	var times, cpuTimes []time.Duration
	for range statusRuns {
		status, began := command("status"), time.Now()
		if text, err := status.CombinedOutput(); err != nil {
			return "", fmt.Errorf("highlander status: %w: %s", err, text)
		}
		times = append(times, time.Since(began))
		cpuTimes = append(cpuTimes, status.ProcessState.UserTime()+status.ProcessState.SystemTime())
	}
	peak := 1024 * procField(fmt.Sprintf("/proc/%d/status", node.Process.Pid), "VmHWM:")
	return fmt.Sprintf("the node's peak memory: %d MB; status: %s; its CPU time: %s", peak/1e6, medianAndSlowest(times), medianAndSlowest(cpuTimes)), nil
}

// runAndRemove returns when the cluster has forgotten all jobs.
func (jobs forgottenJobs) runAndRemove(ctx context.Context, s *server) error {
	set := newReplicaSet(ctx, s)
	defer set.close()
	r, err := set.add()
	if err != nil {
		return err
	}
	supervisor := highlander.Supervise(highlander.OneForOne)
	r.serving.Go(func() { set.fail(supervisor.Serve(r.ctx)) })
	run := func(context.Context) error {
		set.starts.Add(1)
		return nil
	}

	var added int64
	for ids := range slices.Chunk(newIDs(int(jobs)), jobsAtOnce) {
		for _, id := range ids {
			if err := supervisor.Add(cron.Wrap(r.Cluster, cron.Job{ID: id, Schedule: "@reboot", Run: run, Logger: quiet})); err != nil {
				return err
			}
		}
		added += int64(len(ids))
		if err := set.await("the jobs to run", func() bool { return set.starts.Load() >= added }); err != nil {
			return err
		}
		var removing sync.WaitGroup
		for _, id := range ids {
			removing.Go(func() {
				if err := supervisor.Remove(set.ctx, id); err != nil {
					set.fail(err)
				}
			})
		}
		removing.Wait()
	}
	return set.await("the jobs to be forgotten", func() bool {
		report, err := r.Inspect(set.ctx)
		return err == nil && len(report.IDs) == 0
	})
}
