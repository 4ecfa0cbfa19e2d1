package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

const (
	// crontabInterval is how often the file is read. Unlike a notification, reading works for any
	// file system, and for a file that is replaced by a rename or through a link.
	crontabInterval = 500 * time.Millisecond

	// A change counts once it has lasted for so many intervals, as the file may be half written. One
	// that looks so, as during "generate > FILE", gets more time.
	settledAfter       = 1
	cutOffSettledAfter = 20
)

// crontabReloader follows the crontab file of a node.
type crontabReloader struct {
	flags  *cronFlags
	log    *slog.Logger
	update func([]cronJob)
	report func(error)      // gets the result of each reload
	failed prometheus.Gauge // 1 while the last reload has failed

	active  crontabContent // what the jobs were made of
	handled crontabContent // the last change that was applied or reported
}

// crontabContent is the result of reading the file once.
type crontabContent struct {
	data []byte
	err  error
}

func (c crontabContent) equal(other crontabContent) bool {
	return bytes.Equal(c.data, other.data) && fmt.Sprint(c.err) == fmt.Sprint(other.err)
}

func newCrontabReloader(flags *cronFlags, log *slog.Logger, update func([]cronJob), report func(error)) *crontabReloader {
	first := crontabContent{data: flags.crontab}
	failed := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "highlander_cron_reload_failed",
		Help: "1 if the crontab file of this process was bad or missing at its last reload, else 0.",
	})
	return &crontabReloader{flags: flags, log: log, update: update, report: report, failed: failed, active: first, handled: first}
}

// run reloads the file at each request, and handles its changes, until ctx ends.
func (r *crontabReloader) run(ctx context.Context, requests <-chan struct{}) {
	var check <-chan time.Time
	if !errors.Is(r.read().err, errNotRegular) {
		check = time.Tick(crontabInterval)
	}

	last, unchanged := r.active, 0
	for {
		select {
		case <-ctx.Done():
			return
		case <-requests:
			r.reload(r.read())
		case <-check:
			content := r.read()
			if unchanged++; !content.equal(last) {
				last, unchanged = content, 0
			}
			if r.hasSettled(content, unchanged) && !content.equal(r.handled) {
				r.handleChange(content)
			}
		}
	}
}

func (r *crontabReloader) hasSettled(content crontabContent, unchanged int) bool {
	newline := []byte("\n")
	lostNewline := bytes.HasSuffix(r.active.data, newline) && !bytes.HasSuffix(content.data, newline)
	if content.err == nil && (len(content.data) == 0 || lostNewline) {
		return unchanged >= cutOffSettledAfter
	}
	return unchanged >= settledAfter
}

var errNotRegular = errors.New("it is not a regular file, and cannot be read again")

func (r *crontabReloader) read() crontabContent {
	if info, err := os.Stat(r.flags.file); err == nil && !info.Mode().IsRegular() { // such as a pipe
		return crontabContent{err: errNotRegular}
	}
	data, err := r.flags.readCrontab()
	return crontabContent{data: data, err: err}
}

// handleChange reloads a named crontab. Without a name, replicas that reload at different times
// would run an edited line twice.
func (r *crontabReloader) handleChange(content crontabContent) {
	if r.flags.id != "" {
		r.reload(content)
		return
	}

	r.handled = content
	if !content.equal(r.active) {
		r.log.Warn("the crontab has changed, and the old one is still running; send SIGUSR2 to reload it, or name it with --id", "file", r.flags.file)
	}
}

// reload replaces the jobs, unless the content is bad.
func (r *crontabReloader) reload(content crontabContent) {
	r.handled = content
	var jobs []cronJob
	var warnings []string
	err := content.err
	if err == nil {
		jobs, warnings, err = r.flags.parseCrontab(content.data)
	}
	r.report(firstError(err))
	if err != nil {
		r.failed.Set(1)
		for _, err := range splitErrors(err) {
			r.log.Error("the crontab was not reloaded, and the old one is still running", "file", r.flags.file, "error", err)
		}
		return
	}

	r.active = content
	r.failed.Set(0)
	r.update(jobs)
	r.log.Info("the crontab was reloaded", "file", r.flags.file, "jobs", len(jobs))
	r.flags.logJobs(r.log, jobs, warnings)
}
