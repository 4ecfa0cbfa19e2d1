package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"highlander"
	"highlander/cmd/highlander/internal/target"
	"highlander/cron"
	"highlander/internal/digest"
	"highlander/internal/jobset"
)

func newCronListCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list [ID...] [flags]",
		Short: "Show the jobs of the cluster, their next ticks and their last results",
		Long: `List prints each job with its next tick, its last ten results and its last failure, in the
job's time zone. An ID may also be the name of a crontab. List takes no part in the cluster.
A named crontab retires the lines that are removed from it. Any other job that no node
serves any more stays in the list until "highlander forget" retires it.`,
		Example: `  highlander cron list
  highlander cron list report --json | jq '.jobs[0].results[0].outcome'`,
	}
	addClusterFlag(cmd)
	asJSON := cmd.Flags().Bool("json", false, "print JSON")
	cmd.RunE = func(cmd *cobra.Command, ids []string) error {
		return withCluster(cmd, func(ctx context.Context, c *target.Cluster) error {
			report, err := c.Inspect(ctx)
			if err != nil {
				return err
			}
			jobs, err := listJobs(report, ids)
			switch {
			case err != nil:
				return err
			case *asJSON:
				return json.NewEncoder(cmd.OutOrStdout()).Encode(map[string]any{"jobs": jobs})
			}
			_, err = io.WriteString(cmd.OutOrStdout(), formatJobs(jobs, time.Now()))
			return err
		})
	}
	return cmd
}

// listedJob is a job as "cron list --json" prints it.
type listedJob struct {
	ID     string `json:"id"`
	Holder string `json:"holder,omitempty"`
	Error  string `json:"error,omitempty"` // why Status is nil
	*cron.Status
	Problem     digest.Kind         `json:"problem,omitempty"`
	LastFailure *highlander.Failure `json:"last_failure,omitempty"`

	removed bool // from its crontab, and not yet retired
}

// listJobs returns the jobs with the given ids and those of the crontabs with such names, or all.
func listJobs(report highlander.Report, ids []string) ([]listedJob, error) {
	jobs := []listedJob{}
	assessment := digest.Assess(report.IDs, time.Now())
	for _, id := range report.IDs {
		status, err := cron.DecodeStatus(id.Checkpoint)
		switch {
		case errors.Is(err, cron.ErrNotJob), len(ids) > 0 && !slices.Contains(ids, id.ID) && !slices.Contains(ids, status.Crontab):
		case err != nil:
			jobs = append(jobs, listedJob{ID: id.ID, Holder: id.Holder.Node, Error: err.Error()})
		default:
			crontab, _ := target.FindID(report, status.Crontab)
			problem, _ := assessment.ProblemOf(id.ID)
			jobs = append(jobs, listedJob{
				ID:          id.ID,
				Holder:      id.Holder.Node,
				Status:      &status,
				Problem:     problem.Kind,
				LastFailure: id.Failure,
				removed:     jobset.IsRemoved(crontab.Checkpoint, id.ID),
			})
		}
	}

	for _, id := range ids {
		isCrontab := func(s highlander.IDStatus) bool { return s.ID == id && jobset.IsCrontab(s.Checkpoint) }
		if !slices.ContainsFunc(jobs, func(job listedJob) bool { return job.ID == id }) && !slices.ContainsFunc(report.IDs, isCrontab) {
			return nil, noSuchJob(id)
		}
	}
	return jobs, nil
}

func noSuchJob(id string) error {
	return fmt.Errorf(`the cluster has no job %.80q; "highlander cron list" shows the jobs, and those of a named crontab are NAME/ID`, id)
}

// formatJobs returns a table of the jobs, and one of the results of each.
func formatJobs(jobs []listedJob, now time.Time) string {
	rows := [][]string{{fmt.Sprintf("JOB (%d)", len(jobs)), "SCHEDULE", "ZONE", "NEXT", "HOLDER", "STATE"}}
	var results string
	for _, job := range jobs {
		if job.Status == nil {
			rows = append(rows, []string{job.ID, "", "", "", job.Holder, job.Error})
			continue
		}
		rows = append(rows, []string{job.ID, job.Schedule, job.Zone, job.format(job.Next), job.Holder, job.describe(now)})
		results += job.formatResults()
	}
	return formatRows(rows) + results
}

// overdueAfter is longer than a take-over.
const overdueAfter = time.Minute

func (j listedJob) describe(now time.Time) string {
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

func (j listedJob) formatResults() string {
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
		oneLine(j.ID), c.Succeeded, c.Failed, c.TimedOut, c.Interrupted, c.Missed, c.Skipped, formatRows(rows)+j.formatLastFailure())
}

func (j listedJob) formatLastFailure() string {
	f := j.LastFailure
	if f == nil {
		return ""
	}

	text := oneLine(fmt.Sprintf("last failure: %s on %s: %s", j.format(f.Time), f.Node, f.Error)) + "\n"
	for line := range strings.Lines(f.Output) {
		text += "  | " + oneLine(strings.TrimSuffix(line, "\n")) + "\n"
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

func (j listedJob) format(t time.Time) string {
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
			row[i] = oneLine(cmp.Or(cell, "-"))
		}
		_, _ = fmt.Fprintln(table, strings.Join(row, "\t")) // a strings.Builder does not fail
	}
	_ = table.Flush()
	return text.String()
}
