package cronhost

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"highlander/cmd/highlander/internal/workdir"
	"highlander/internal/hooks"
)

const (
	// readInterval is how often the file is read. Unlike a notification, reading works for any
	// file system, and for a file that is replaced by a rename or through a link.
	readInterval = 500 * time.Millisecond

	// Reading 100 files that often would add half to the CPU time of an idle node. So a directory is read when
	// its modification times change, and otherwise once in as many intervals as it has names, up to this many.
	maxUnread = 20

	// A change counts once it has lasted for this many intervals, as the file may be half written. A
	// file that looks cut off, as during "generate > FILE", gets more time.
	settledAfter       = 1
	cutOffSettledAfter = 20

	// cronCheckInterval is how often the files of the host's cron daemon are checked for a change.
	cronCheckInterval = 10 * time.Second

	// hostCheckInterval is how often an unchanged crontab is checked again.
	hostCheckInterval = 10 * time.Minute
)

// Reloader follows the crontab file of a node.
type Reloader struct {
	file         *File
	log          *slog.Logger
	update       func([]Job)
	report       func(error) // gets the result of each check of the file
	reportFaults func(hooks.CopyFaults)
	failed       prometheus.Gauge

	active  snapshot // what the jobs were made of
	handled snapshot // the last change that was applied or reported
	isBad   bool     // handled has an error or a refusal

	daemon cronDaemon // as it was at the last check
	faults hooks.CopyFaults
}

// snapshot is the result of reading the file once.
type snapshot struct {
	Content
	err error
}

func (c snapshot) equal(other snapshot) bool {
	return c.hasSameFiles(other.Content) && slices.Equal(c.skipped, other.skipped) && fmt.Sprint(c.err) == fmt.Sprint(other.err)
}

// NewReloader returns a reloader for a crontab whose running jobs were made of content.
// It calls report with the result of each check of the file, and then update if it reloads the jobs.
// It calls reportFaults when those change.
func NewReloader(file *File, content Content, jobs []Job, log *slog.Logger, update func([]Job), report func(error), reportFaults func(hooks.CopyFaults)) *Reloader {
	file.running = jobs
	first := snapshot{Content: content}
	failed := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "highlander_cron_reload_failed",
		Help: "1 if the crontab file of this process is bad or missing, else 0.",
	})
	return &Reloader{file: file, log: log, update: update, report: report, reportFaults: reportFaults, failed: failed, active: first, handled: first}
}

// Metric returns the gauge that is 1 while the file is bad or missing.
func (r *Reloader) Metric() prometheus.Collector { return r.failed }

// Run reloads the file at each request, and handles its changes, until ctx ends.
func (r *Reloader) Run(ctx context.Context, requests <-chan struct{}) {
	var check <-chan time.Time
	if !errors.Is(r.read().err, errNotRegular) {
		check = time.Tick(readInterval)
	}
	checkCron, checkHost := time.Tick(cronCheckInterval), time.Tick(hostCheckInterval)
	r.checkUnread()

	last, unchanged := r.active, 0
	var times []time.Time // of last, from before it was read
	unread := 0           // intervals since then
	for {
		select {
		case <-ctx.Done():
			return
		case <-requests:
			content := r.read()
			r.checkMount(true)
			r.reload(content)
		case <-checkCron:
			if daemon := findCronDaemon(); !daemon.isUnchangedSince(r.daemon) {
				r.checkCron(daemon)
				r.checkRefusals() // a refused edit may have waited for its original to go
			}
		case <-checkHost:
			r.checkCron(findCronDaemon())
			r.checkRefusals()
			r.checkUnread()
		case <-check:
			unread++
			now := r.file.modTimes(last.Content)
			if unread < min(len(last.parts)+len(last.skipped), maxUnread) && slices.EqualFunc(now, times, time.Time.Equal) && last.equal(r.handled) {
				continue
			}
			times, unread = now, 0
			content := r.read()
			r.checkMount(false)
			if unchanged++; !content.equal(last) {
				last, unchanged = content, 0
			}
			if !content.equal(r.handled) && r.hasSettled(content, unchanged) {
				r.handleChange(content)
			}
		}
	}
}

// checkCron reports whether the host's cron daemon runs one of the active jobs too. The jobs keep running, because
// the daemon may be on a standby, and its copy may be about to be removed.
func (r *Reloader) checkCron(daemon cronDaemon) {
	faults := r.faults
	r.daemon, faults.InCron = daemon, daemon.originalOf(r.file.running)
	if faults.InCron != "" && faults.InCron != r.faults.InCron {
		r.log.Error("this host's cron daemon runs a job of the crontab too; remove it there", "file", r.file.Path, "original", faults.InCron)
	}
	r.setFaults(faults)
}

func (r *Reloader) checkUnread() {
	faults := r.faults
	faults.Unread = r.file.findUnread(r.handled.Content)
	r.setFaults(faults)
}

func (r *Reloader) setFaults(faults hooks.CopyFaults) {
	if faults != r.faults {
		r.faults = faults
		r.reportFaults(faults)
	}
}

// checkRefusals reports a refusal that a change of the host has caused or ended, such as a new time zone. Otherwise
// the first sign would be that no node starts after a reboot. Bad lines do not count, because the lookup of a user
// may fail for a moment.
func (r *Reloader) checkRefusals() {
	if r.handled.err != nil {
		return
	}
	if jobs, _, err := r.file.Parse(r.handled.Content); len(jobs) > 0 && (err != nil) != r.isBad {
		r.handleChange(r.handled)
	}
}

func (r *Reloader) hasSettled(content snapshot, unchanged int) bool {
	if content.err == nil && content.looksCutOff(r.active.Content) {
		return unchanged >= cutOffSettledAfter
	}
	return unchanged >= settledAfter
}

var errNotRegular = errors.New("it is not a regular file, and cannot be read again")

func (r *Reloader) read() snapshot {
	workdir.Follow(r.file.Path)
	if info, err := os.Stat(r.file.Path); err == nil && !info.Mode().IsRegular() && !info.IsDir() { // such as a pipe
		return snapshot{err: errNotRegular}
	}
	content, err := r.file.read()
	return snapshot{content, err}
}

// checkMount warns when the mount of the file becomes stale, and again at each requested reload. A stale mount
// does not count as a failed reload: the new file may have the same content, and a restart would load it.
func (r *Reloader) checkMount(requested bool) {
	faults := r.faults
	faults.Stale = r.file.mounts.isStale(r.file.Path)
	if faults.Stale && (requested || !r.faults.Stale) {
		r.log.Warn("the crontab was replaced on the host, but its mount still has the old file; restart the container, and mount the directory instead", "file", r.file.Path)
	}
	r.setFaults(faults)
}

// handleChange reloads a named crontab, and only checks one without a name: replicas that reload that
// at different times would run an edited line twice.
func (r *Reloader) handleChange(content snapshot) {
	if r.file.Name != "" {
		r.reload(content)
		return
	}

	if _, _, ok := r.check(content); ok && !content.hasSameFiles(r.active.Content) {
		r.log.Warn("the crontab has changed, and the old one is still running; send SIGUSR2 to reload it, or name it with --id", "file", r.file.Path)
	}
}

// reload replaces the jobs, unless the content is bad.
func (r *Reloader) reload(content snapshot) {
	jobs, warnings, ok := r.check(content)
	if !ok {
		return
	}

	isOldFile := r.faults.Stale && content.equal(r.active)
	r.active, r.file.running = content, jobs
	if r.faults.InCron != "" { // the edit may have removed the job
		r.checkCron(r.daemon)
	}
	r.update(jobs) // even for an unchanged file, because the accounts of its users may have changed
	if isOldFile {
		return
	}
	r.log.Info("the crontab was reloaded", "file", r.file.Path, "jobs", len(jobs))
	r.file.LogJobs(r.log, jobs, warnings)
}

// check parses the content, and reports whether it is good.
func (r *Reloader) check(content snapshot) (jobs []Job, warnings []Warning, ok bool) {
	r.handled = content
	r.checkUnread()
	err := content.err
	if err == nil {
		jobs, warnings, err = r.file.Parse(content.Content)
	}
	r.report(firstError(err))
	if r.isBad = err != nil; r.isBad {
		r.failed.Set(1)
		for _, err := range SplitErrors(err) {
			r.log.Error("the crontab was not reloaded, and the old one is still running", "file", r.file.Path, "error", err)
		}
		return nil, nil, false
	}

	r.failed.Set(0)
	return jobs, warnings, true
}
