package statusview

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/oneline"
	"highlander/cron"
	"highlander/internal/digest"
	"highlander/internal/jobset"
)

// JobList is what "highlander cron list" shows, and its JSON.
type JobList struct {
	Jobs []Job `json:"jobs"`

	now time.Time
}

// Job is one job of a [JobList].
type Job struct {
	ID     string `json:"id"`
	Holder string `json:"holder,omitempty"`
	Error  string `json:"error,omitempty"` // why Status is nil
	*cron.Status
	Problem     digest.Kind         `json:"problem,omitempty"`
	LastFailure *highlander.Failure `json:"last_failure,omitempty"`

	removed bool // from its crontab, and not yet retired
}

// NewJobList returns the jobs with the given ids and those of the crontabs with such names, or all.
func NewJobList(report highlander.Report, ids []string, now time.Time) JobList {
	jobs := []Job{}
	assessment := digest.Assess(report.IDs, now)
	for _, id := range report.IDs {
		status, err := cron.DecodeStatus(id.Checkpoint)
		switch {
		case errors.Is(err, cron.ErrNotJob), len(ids) > 0 && !slices.Contains(ids, id.ID) && !slices.Contains(ids, status.Crontab):
		case err != nil:
			jobs = append(jobs, Job{ID: id.ID, Holder: id.Holder.Node, Error: err.Error()})
		default:
			problem, _ := assessment.ProblemOf(id.ID)
			jobs = append(jobs, Job{
				ID:          id.ID,
				Holder:      id.Holder.Node,
				Status:      &status,
				Problem:     problem.Kind,
				LastFailure: id.Failure,
				removed:     jobset.IsRemoved(checkpointOf(report, status.Crontab), id.ID),
			})
		}
	}
	return JobList{Jobs: jobs, now: now}
}

// IsJobOrCrontab reports whether an id is a job or the name of a crontab.
func IsJobOrCrontab(report highlander.Report, id string) bool {
	checkpoint := checkpointOf(report, id)
	_, err := cron.DecodeStatus(checkpoint)
	return !errors.Is(err, cron.ErrNotJob) || jobset.IsCrontab(checkpoint)
}

// checkpointOf returns the checkpoint of an id, or nil if the report does not list the id.
func checkpointOf(report highlander.Report, id string) []byte {
	for _, status := range report.IDs {
		if status.ID == id {
			return status.Checkpoint
		}
	}
	return nil
}

// Text returns a table of the jobs, and one of the results of each.
func (l JobList) Text() string {
	rows := [][]string{{fmt.Sprintf("JOB (%d)", len(l.Jobs)), "SCHEDULE", "ZONE", "NEXT", "HOLDER", "STATE"}}
	var results string
	for _, job := range l.Jobs {
		if job.Status == nil {
			rows = append(rows, []string{job.ID, "", "", "", job.Holder, job.Error})
			continue
		}
		rows = append(rows, []string{job.ID, job.Schedule, job.Zone, job.format(job.Next), job.Holder, job.describe(l.now)})
		results += job.formatResults()
	}
	return formatRows(rows) + results
}

// overdueAfter is longer than a take-over.
const overdueAfter = time.Minute

func (j Job) describe(now time.Time) string {
	var state []string
	switch run := j.Running; {
	case j.Holder == "":
		state = append(state, "no node serves it")
	case run != nil && run.Outcome != "":
		state = append(state, "retrying at "+j.format(j.RetryAt))
	case run != nil:
		oldest := slices.MinFunc(append(slices.Clip(j.Earlier), *run), func(a, b cron.Result) int { return a.Started.Compare(b.Started) })
		state = append(state, "running for "+max(0, now.Sub(oldest.Started)).Round(time.Second).String())
	}
	if len(j.Earlier) > 0 {
		state = append(state, fmt.Sprintf("%d runs at once", len(j.Earlier)+1))
	}
	if j.Paused {
		state = append(state, "paused")
	}
	if j.Problem == digest.RunHangs || j.Problem == digest.RunFailed || j.Problem == digest.TickMissed {
		state = append(state, string(j.Problem))
	}
	if j.removed {
		state = append(state, "no longer in its crontab")
	} else if due := j.Due(); !due.IsZero() && now.Sub(due) > overdueAfter {
		state = append(state, "overdue by "+now.Sub(due).Round(time.Second).String())
	}
	if j.IsAhead(now) {
		state = append(state, `its last tick is in the future; see "highlander cron reset"`)
	}
	return cmp.Or(strings.Join(state, ", "), "waiting")
}

func (j Job) formatResults() string {
	results := j.Results
	if j.Running != nil {
		results = slices.Concat([]cron.Result{*j.Running}, j.Earlier, results)
	}
	if len(results) == 0 {
		return ""
	}

	rows := [][]string{{"TICK", "OUTCOME", "NODE", "DURATION", "DETAILS"}}
	for _, r := range results {
		outcome, duration := string(r.Outcome), ""
		switch {
		case outcome == "" && j.Holder == "": // the next holder will record that
			outcome = string(cron.Interrupted)
		case outcome == "":
			outcome = "running"
		case r.Attempts > 0 && (r.Duration > 0 || r.Outcome != cron.Interrupted):
			duration = r.Duration.String()
		}
		if r.Background == cron.BackgroundRunning && j.Holder == "" {
			r.Background = cron.BackgroundStopped
		}
		rows = append(rows, []string{j.format(r.Tick), outcome, r.Node, duration, resultDetails(r)})
	}

	c := j.Counts
	return fmt.Sprintf("\n%s: %d succeeded, %d failed, %d timed out, %d interrupted, %d missed, %d skipped\n%s",
		oneline.Escape(j.ID), c.Succeeded, c.Failed, c.TimedOut, c.Interrupted, c.Missed, c.Skipped, formatRows(rows)+j.formatLastFailure())
}

func (j Job) formatLastFailure() string {
	f := j.LastFailure
	if f == nil {
		return ""
	}

	text := oneline.Escape(fmt.Sprintf("last failure: %s on %s: %s", j.format(f.Time), f.Node, f.Error)) + "\n"
	for line := range strings.Lines(f.Output) {
		text += "  | " + oneline.Escape(strings.TrimSuffix(line, "\n")) + "\n"
	}
	return text
}

func resultDetails(r cron.Result) string {
	var details []string
	if r.Ticks > 1 {
		details = append(details, fmt.Sprintf("%d ticks", r.Ticks))
	}
	if r.Manual {
		details = append(details, "triggered")
	}
	if late := r.Started.Sub(r.Tick); r.Attempts == 1 && late >= time.Second {
		details = append(details, late.Round(time.Second).String()+" late")
	}
	if r.Attempts > 1 {
		details = append(details, fmt.Sprintf("attempt %d", r.Attempts))
	}
	if r.Background != "" {
		details = append(details, "background processes "+string(r.Background))
	}
	if r.Error != "" {
		details = append(details, r.Error)
	}
	return strings.Join(details, ", ")
}

func (j Job) format(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	if zone, err := cron.LoadZone(j.Zone); err == nil {
		t = t.In(zone)
	}
	return t.Format(time.RFC3339)
}

// formatRows aligns cells, which may come from the network. An empty one is shown as "-".
func formatRows(rows [][]string) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		for i, cell := range row {
			row[i] = oneline.Escape(cmp.Or(cell, "-"))
		}
		_, _ = fmt.Fprintln(table, strings.Join(row, "\t")) // a strings.Builder does not fail
	}
	_ = table.Flush()
	return text.String()
}
