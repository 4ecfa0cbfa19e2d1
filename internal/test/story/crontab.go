package story

import (
	"context"
	"fmt"
	"slices"
	"time"

	"highlander/cron"
	"highlander/internal/jobset"
	"highlander/internal/test/suite"
)

// crontabName is the id of a [Crontab].
const crontabName = "shop"

// Crontab is a named crontab, as "highlander cron --id" serves it. Each version of the program has
// its own copy of the file.
type Crontab struct {
	Placement Placement // without Spread
	Lines     []Line
}

// Line is one line of a crontab through all its versions. Its job is sound, and is neither retried
// nor rerun. The journal has its runs under Job.ID, whatever their id in the cluster.
type Line struct {
	Job
	Overlap bool
	Edited  bool    // it has another command in each version
	Renamed bool    // it has another id in each version, as an edited one does
	Only    Version // the one version that has it; all if zero
}

// idIn returns the id of the line within a version of the crontab, or "" if that lacks it.
func (l Line) idIn(v Version) string {
	switch {
	case l.Only != 0 && l.Only != v:
		return ""
	case l.Edited || l.Renamed:
		return fmt.Sprintf("%s-v%d", l.ID, v)
	}
	return l.ID
}

// commandIn returns the command of the line in a version of the crontab.
func (l Line) commandIn(v Version) string {
	if l.Edited && v == newVersion {
		return "./run " + l.ID + " >> log"
	}
	return "./run " + l.ID
}

// idsIn returns the ids that the cluster has for the lines of a version, sorted.
func (c Crontab) idsIn(v Version) []string {
	var ids []string
	for _, line := range c.Lines {
		if id := line.idIn(v); id != "" {
			ids = append(ids, jobset.JobID(crontabName, id))
		}
	}
	slices.Sort(ids)
	return ids
}

func (p *process) wrapCrontab(c Crontab) *jobset.Set {
	set := jobset.New(p.node, jobset.Config{Name: crontabName, Logger: suite.Logger(), Options: p.options(Child{Placement: c.Placement})})
	set.Update(p.jobsOf(c, p.Version))
	return set
}

func (p *process) jobsOf(c Crontab, v Version) []jobset.Job {
	p.record(func(*Journal) { p.CrontabVersion, p.Copies = v, append(p.Copies, Copy{From: now(), Version: v}) })

	var jobs []jobset.Job
	for _, line := range c.Lines {
		id := line.idIn(v)
		if id == "" {
			continue
		}
		jobs = append(jobs, jobset.Job{Command: line.commandIn(v), Source: c.sourceIn(v, line), Definition: line.commandIn(v), Job: cron.Job{
			ID:       id,
			Schedule: fmt.Sprintf("@every %ds", line.Every/time.Second),
			Drain:    line.Drain,
			Shutdown: line.Shutdown,
			Overlap:  line.Overlap,
			Run: func(ctx context.Context) error {
				run := p.beginRun(ctx, line.ID)
				p.record(func(*Journal) { run.CrontabVersion = v })
				return p.work(ctx, line.Child, run, line.Takes, nil)
			},
		}})
	}
	return jobs
}

// Reload gives the processes of all replicas a version of the crontab, one after the other.
type Reload struct {
	Version Version
	Apart   time.Duration
}

func (a Reload) do(w *world) {
	for _, replica := range w.replicas {
		if p := replica.current.Load(); p != nil {
			p.crontab.SetReloadError(nil)
			p.crontab.Update(p.jobsOf(*w.program.Crontab, a.Version))
		}
		time.Sleep(a.Apart)
	}
}
