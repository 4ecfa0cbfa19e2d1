package main

import (
	"bytes"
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
	"highlander/internal/test/cgroups"
)

const (
	burstSilence = 30 * time.Second // without a start or an end, after which the other lines count as lost
	burstSettle  = time.Second      // after the last line, for the scheduler to log and save the results
)

// burstResult is one round of one scheduler.
type burstResult struct {
	started, ended int           // lines, as told by their commands
	lastStart      time.Duration // after the tick
	startUp, total cgroups.Usage // not measured under a limit
}

// round runs the crontab once, in a new cgroup.
func (b burst) round(ctx context.Context, who scheduler, url string) (r burstResult, err error) {
	if b.cpus > 0 {
		limit, err := cgroups.LimitCPU(b.cpus)
		if err != nil {
			return r, fmt.Errorf("create a cgroup: %w", err)
		}
		r, err = b.run(ctx, who, url, unmetered{limit})
		return r, errors.Join(err, limit.Close())
	}

	meter, err := cgroups.NewMeter()
	if err != nil {
		return r, fmt.Errorf("create a cgroup: %w", err)
	}
	r, err = b.run(ctx, who, url, meter)
	return r, errors.Join(err, meter.Close())
}

// cgroup holds a scheduler and its commands.
type cgroup interface {
	Add(pid int) error
	Usage() (cgroups.Usage, error)
}

type unmetered struct{ *cgroups.Group }

func (unmetered) Usage() (cgroups.Usage, error) { return cgroups.Usage{}, nil }

func (b burst) run(ctx context.Context, who scheduler, url string, group cgroup) (r burstResult, err error) {
	dir, err := os.MkdirTemp("", "highlander-bench-*")
	if err != nil {
		return r, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	crontab, reports := filepath.Join(dir, "crontab"), filepath.Join(dir, "reports")
	tick := time.Now().UTC().Add(b.lead + time.Second).Truncate(time.Second)
	if err := os.WriteFile(crontab, b.crontab(tick), 0o600); err != nil {
		return r, err
	}

	stop, err := who.start(ctx, group, crontab, "HIGHLANDER_CLUSTER="+url, "REPORTS="+reports, "TZ=UTC")
	if err != nil {
		return r, err
	}
	retry.Sleep(ctx, time.Until(tick)-100*ms)
	startUp, startUpErr := group.Usage()
	r, err = b.awaitEnds(ctx, reports, tick)
	retry.Sleep(ctx, burstSettle)
	total, totalErr := group.Usage()
	log := stop()

	r.startUp, r.total = startUp, total
	if err == nil && b.cpus == 0 && r.ended != b.lines {
		err = fmt.Errorf("%d of %d lines ran to their end; the log ends with:\n%s", r.ended, b.lines, log[max(0, len(log)-1000):])
	}
	return r, errors.Join(err, startUpErr, totalErr)
}

// crontab returns lines that report their start and their end, and print one line in between.
func (b burst) crontab(tick time.Time) (text []byte) {
	var sleep string
	if b.sleep > 0 {
		sleep = fmt.Sprintf("sleep %v; ", b.sleep.Seconds())
	}
	for i := range b.lines {
		text = fmt.Appendf(text, `%d %d %d * * * * date -Ins >>"$REPORTS"; %secho line %d; echo end >>"$REPORTS"`+"\n",
			tick.Second(), tick.Minute(), tick.Hour(), sleep, i)
	}
	return text
}

// awaitEnds returns when all lines have ended, or none has reported anything for a long time.
func (b burst) awaitEnds(ctx context.Context, reports string, tick time.Time) (r burstResult, err error) {
	for changed := tick; r.ended < b.lines && time.Since(changed) < burstSilence; {
		if !retry.Sleep(ctx, 100*ms) {
			return r, context.Cause(ctx)
		}
		text, _ := os.ReadFile(reports) // the first command creates it
		if now := countReports(string(text), tick); now != r {
			r, changed = now, time.Now()
		}
	}
	return r, nil
}

func countReports(text string, tick time.Time) (r burstResult) {
	for report := range strings.FieldsSeq(text) {
		if report == "end" {
			r.ended++
		} else if start, err := time.Parse(time.RFC3339, report); err == nil {
			r.started++
			r.lastStart = max(r.lastStart, start.Sub(tick))
		}
	}
	return r
}

// start starts the scheduler in a cgroup. stop ends it, and returns its log.
func (s scheduler) start(ctx context.Context, group cgroup, crontab string, env ...string) (stop func() string, err error) {
	// The page cache is charged to the first reader of a file, which must not be one of the schedulers.
	program, err := exec.LookPath(s.program)
	if err != nil {
		return nil, err
	}
	if _, err := os.ReadFile(program); err != nil {
		return nil, err
	}

	// The shell waits until it is in the cgroup.
	var log bytes.Buffer
	cmd := exec.CommandContext(ctx, "sh", slices.Concat([]string{"-c", `read _; exec "$@"`, "sh", program}, s.args, []string{crontab})...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdout, cmd.Stderr = &log, &log
	gate, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	stop = func() string {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
		return log.String()
	}
	if err := errors.Join(group.Add(cmd.Process.Pid), gate.Close()); err != nil {
		stop()
		return nil, err
	}
	return stop, nil
}
