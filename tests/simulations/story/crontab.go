package story

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/crontab/cronline"
	"highlander/internal/crontab/engine"
	"highlander/internal/test/suite"
)

// crontabName is the id of a [Crontab].
const crontabName = "shop"

// Crontab is a named crontab, as "highlander cron --id" serves it. Each version of the program has
// its own copy of the file.
type Crontab struct {
	Placement Placement // without Spread
	MaxRuns   int
	Lines     []Line
}

// Line is one line of a crontab through all its versions. Its job is neither retried nor rerun, and
// [Check] takes it to be sound. The journal has its runs under Job.ID, whatever their id in the cluster.
type Line struct {
	Job
	Overlap bool
	Edited  bool    // its program is in another release folder in each version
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

// commandIn returns the command of the line in a version of the crontab. An edit changes the release
// folder, so only a part of a path tells which line it continues.
func (l Line) commandIn(v Version) string {
	switch {
	case !l.Edited: // in the old folder, an added line would resemble an edited line more than its edit does
		return "/opt/tools/" + l.ID
	case v == newVersion:
		return "/srv/r2/" + l.ID + " >> log"
	}
	return "/srv/r1/" + l.ID
}

// idsIn returns the ids that the cluster has for the lines of a version, sorted.
func (c Crontab) idsIn(v Version) []string {
	var ids []string
	for _, line := range c.Lines {
		if id := line.idIn(v); id != "" {
			ids = append(ids, engine.JobID(crontabName, id))
		}
	}
	slices.Sort(ids)
	return ids
}

func (c Crontab) needsMount() bool { return c.Lines[0].NeedsMount }

func (p *process) wrapCrontab(c Crontab) *engine.Set {
	name := Child{Placement: c.Placement, NeedsMount: c.needsMount()}
	set := engine.New(p.node, engine.Config{Name: crontabName, MaxRuns: c.MaxRuns, Logger: suite.Logger(), Options: p.options(name)})
	set.Update(p.jobsOf(c, p.Version))
	return set
}

func (p *process) jobsOf(c Crontab, v Version) []engine.Job {
	p.record(func(*Journal) { p.CrontabVersion, p.Copies = v, append(p.Copies, Copy{From: now(), Version: v}) })

	var jobs []engine.Job
	for _, line := range c.Lines {
		id := line.idIn(v)
		if id == "" {
			continue
		}
		jobs = append(jobs, engine.Job{Text: line.commandIn(v), Source: c.sourceIn(v, line), Definition: line.commandIn(v),
			ID:       id,
			Schedule: fmt.Sprintf("@every %ds", line.Every/time.Second),
			Drain:    line.Drain,
			Shutdown: line.Shutdown,
			Overlap:  line.Overlap,
			Run: func(ctx context.Context) error {
				cronline.ReportStarted(ctx)
				run := p.beginRun(ctx, line.ID)
				p.record(func(*Journal) { run.CrontabVersion = v })
				if line.NeedsMount && p.checkEligibility(line.Child) != nil {
					return p.work(ctx, line.Child, run, line.Takes, errNoMount)
				}
				return p.runJob(ctx, line.Job, run)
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

// PauseLine pauses a line that all versions have, under the id that it has at that time.
type PauseLine struct {
	ID  string
	For time.Duration // until a resume if zero
}

func (a PauseLine) do(w *world) {
	from, until := now(), endOfPause(a.For)
	err := w.operate(func(ctx context.Context, n highlander.Cluster) error {
		report, err := n.Inspect(ctx)
		if err != nil {
			return err
		}
		joined := Snapshot{Report: report}.Status(crontabName).Checkpoint
		for _, id := range report.IDs {
			if strings.HasPrefix(id.ID, engine.JobID(crontabName, a.ID)) && !engine.IsRemoved(joined, id.ID) {
				return pause(ctx, cron.NewClient(n), id.ID, until)
			}
		}
		return highlander.ErrUnknownID
	})
	w.record(func(j *Journal) {
		j.Commands = append(j.Commands, &Command{Span{from, now()}, Pause, a.ID, "", until, err})
	})
}

// Downtime shuts all replicas down, and starts them again after a time.
type Downtime struct{ For time.Duration }

func (a Downtime) do(w *world) {
	from := now()
	var stopping sync.WaitGroup
	for _, replica := range w.replicas {
		stopping.Go(replica.stop)
	}
	stopping.Wait()

	time.Sleep(a.For)
	if w.journal.Story.Cluster.NoPorts {
		w.recordLackOfQuorum(Span{from, now()})
	}
	for i, replica := range w.replicas {
		time.Sleep(startInterval)
		w.replicas[i] = w.startReplica(replica.Replica)
	}
}
