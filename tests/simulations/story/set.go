package story

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/cron/jobset"
	"highlander/internal/test/suite"
)

// Set is a set of package jobset. A program has it in place of a crontab, and under the same id. The journal has
// its runs like those of lines. Only the rules of safety and the settled rule know it.
type Set struct {
	Placement Placement // without Spread
	MaxRuns   int
	Lines     []Line // all jobs that it ever has, with their ids in the cluster
	Rows      []Row  // of its first table
}

// Row is a row of the table from which a set lists its jobs.
type Row struct {
	ID      string
	Every   time.Duration // in place of Line.Every; zero for a daily tick at 00:02
	Zone    time.Duration // the offset from UTC
	Invalid bool
}

// Table is the content of the table until the next [Edit].
type Table struct {
	Span
	Rows      []Row
	Refreshed time.Duration // when a Refresh after the edit succeeded, or Never; zero for the first table
}

// has reports whether the table has a row with an id, valid or not.
func (t *Table) has(id string) bool {
	return slices.ContainsFunc(t.Rows, func(r Row) bool { return r.ID == id })
}

// validRow returns the row of a job, if the job may run.
func (t *Table) validRow(id string) (_ Row, ok bool) {
	rows := filter(t.Rows, func(r Row) bool { return r.ID == id })
	if len(rows) != 1 || rows[0].Invalid {
		return Row{}, false
	}
	return rows[0], true
}

func (p *process) wrapSet(s Set) highlander.Service {
	list := func(ctx context.Context) (jobs []cron.Job, err error) {
		var rows []Row
		var symptom Symptom
		p.recorder.record(func(j *Journal) { rows, symptom = last(j.Tables).Rows, j.listSymptom(Span{now(), now()}) })
		if symptom == Hangs {
			<-ctx.Done()
		}
		if symptom != Healthy {
			return nil, errFault
		}
		for _, row := range rows {
			jobs = append(jobs, p.jobOfRow(s.Lines[slices.IndexFunc(s.Lines, func(l Line) bool { return l.ID == row.ID })], row))
		}
		return jobs, nil
	}
	set := jobset.Set{ID: crontabName, List: list, MaxRuns: s.MaxRuns, Logger: suite.Logger()}
	return jobset.Wrap(p.node, set, p.options(Child{Placement: s.Placement})...)
}

func (p *process) jobOfRow(line Line, row Row) cron.Job {
	job := p.cronJob(line.Job)
	job.ID, job.Zone = strings.TrimPrefix(row.ID, crontabName+"/"), time.FixedZone(row.Zone.String(), int(row.Zone.Seconds()))
	job.Run = func(ctx context.Context) error {
		run := p.beginRun(ctx, line.ID)
		p.record(func(*Journal) { run.CrontabVersion = oldVersion })
		return p.runJob(ctx, line.Job, run)
	}
	switch job.Schedule = fmt.Sprint("@every ", row.Every); {
	case row.Invalid:
		job.Schedule = "61 * * * *"
	case row.Every == 0:
		job.Schedule = "2 0 * * *"
	}
	return job
}

// Edit replaces the rows of the set's table. The story goes on meanwhile, so the edit can meet the next event.
type Edit struct {
	Delay   time.Duration
	Rows    []Row
	Refresh bool
}

func (a Edit) do(w *world) {
	w.edits.Go(func() {
		time.Sleep(a.Delay)
		table := w.storeTable(a.Rows)
		if !a.Refresh {
			return
		}
		from := now()
		err := w.operate(func(ctx context.Context, n highlander.Cluster) error {
			unused := func(context.Context) ([]cron.Job, error) { return nil, errFault }
			return jobset.Wrap(n, jobset.Set{ID: crontabName, List: unused}).Refresh(ctx)
		})
		w.record(func(j *Journal) {
			j.Commands = append(j.Commands, &Command{Span: Span{from, now()}, Verb: "refresh", ID: crontabName, Err: err})
			if err == nil {
				table.Refreshed = now()
			}
		})
	})
}

func (w *world) storeTable(rows []Row) *Table {
	table := &Table{Span{now(), Never}, rows, Never}
	w.record(func(j *Journal) {
		if len(j.Tables) > 0 {
			last(j.Tables).To = now()
		}
		j.Tables = append(j.Tables, table)
	})
	return table
}

// BreakList makes the set's List fail or hang on all replicas. The story goes on meanwhile.
type BreakList struct {
	Symptom Symptom
	For     time.Duration
}

func (a BreakList) do(w *world) { w.edits.Go(func() { time.Sleep(a.For) }) }

// listSymptom returns a symptom that List had during a span.
func (j *Journal) listSymptom(during Span) Symptom {
	for i, event := range j.Events {
		if a, ok := j.Story.Events[i].Action.(BreakList); ok && event.extended(a.For).overlaps(during) {
			return a.Symptom
		}
	}
	return Healthy
}
