package cronhost

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"highlander/cmd/highlander/internal/daemonclient"
	"highlander/cmd/highlander/internal/guard"
	"highlander/cron"
	"highlander/internal/base/safeerr"
	"highlander/internal/crontab"
	"highlander/internal/crontab/cronline"
	"highlander/internal/crontab/engine"
)

// Job is a job that runs a command. It lacks Run and Logger.
type Job struct {
	engine.Job
	NamedID   bool // its id comes from an id comment
	ZoneGiven bool // a flag or CRON_TZ has set Zone

	Command       guard.Command
	Input         string // its standard input, from the text after a %
	RawOutput     bool
	PrivateOutput bool

	file   string  // its name in the crontab's directory
	inCron cronJob // how the job would look to the cron daemon
}

// definitionOf returns all that a file says about a job, apart from its id. It lacks the line number, and
// whatever comes from the host or the command line, so it is the same for all copies of the file.
// Changing it would make the copies of different releases differ.
func definitionOf(entry crontab.Entry) string {
	command := strings.TrimSpace(entry.User + " " + entry.Command)
	env := slices.Sorted(slices.Values(entry.Env))
	return strings.Join(slices.Concat([]string{entry.Schedule, command, entry.Input, strings.Join(entry.Flags, " ")}, env), "\x00")
}

// setCommand has the job run the command of an entry in its shell.
func (j *Job) setCommand(entry crontab.Entry) error {
	shell := cmp.Or(entry.Getenv("SHELL"), defaultShell)
	j.Env = append(slices.Clip(entry.Env), "SHELL="+shell)
	j.Command.Dir = entry.Getenv("HOME")
	j.Command.Path, j.Command.Args = shell, []string{shell, "-c", entry.Command}
	j.Input = entry.Input

	if err := lookPath(shell); err != nil {
		return fmt.Errorf("its SHELL cannot be run: %w", err)
	}
	return nil
}

// setUser has the job run as the user of an entry, if it has one. Call it after setCommand.
func (j *Job) setUser(entry crontab.Entry) error {
	if entry.User == "" {
		return nil
	}
	user, err := lookupUser(entry.User)
	if err != nil {
		return fmt.Errorf("user %.40q: %w; create the user, or give --system=false if the file has no user column", entry.User, err)
	}
	if own := os.Geteuid(); own != 0 && own != int(user.UID) {
		return fmt.Errorf("user %.40q: highlander runs with uid %d, and is neither root nor that user; start it as one of them, or change the user column", entry.User, own)
	}
	j.Command.User = &guard.User{UID: user.UID, GID: user.GID, Groups: user.Groups}

	// As in cron, the file may set HOME, but not the name of the user. The last value counts.
	j.Env = slices.Concat([]string{"HOME=" + user.Home}, j.Env, []string{"USER=" + entry.User, "LOGNAME=" + entry.User})
	j.Command.Dir = cmp.Or(j.Command.Dir, user.Home)
	return nil
}

// ScheduleWarnings returns the warnings about a job that is not in a crontab.
func ScheduleWarnings(job Job) (warnings []Warning) {
	if hasEnded(job) {
		warnings = append(warnings, Warning{Text: endedWarning})
	}
	if daemonclient.OutlivesStop(job.Command.Args) {
		warnings = append(warnings, Warning{Text: daemonclient.JobWarning})
	}
	return warnings
}

const endedWarning = "the years of the schedule have passed, so the job will not run again"

// hasEnded reports whether the valid schedule of a job has had its last tick.
func hasEnded(job Job) bool {
	schedule, err := cron.Parse(job.Schedule, job.Zone)
	return err == nil && !cronline.KindOf(schedule).RunsAtTakeOver && schedule.Next(time.Now()).IsZero()
}

// KindOf returns the kind of the valid schedule of a job.
func KindOf(job Job) cronline.Kind {
	schedule, _ := cron.Parse(job.Schedule, job.Zone) // the caller has checked it
	return cronline.KindOf(schedule)
}

// PrintTicks prints the next ticks of a job, each with the job's id if it has one.
func PrintTicks(w io.Writer, job Job, after time.Time, count int) error {
	id := safeerr.Escape(job.ID)
	if KindOf(job).RunsAtTakeOver {
		_, err := fmt.Fprintln(w, strings.TrimSpace("@reboot "+id))
		return err
	}
	schedule, err := cron.Parse(job.Schedule, job.Zone)
	if err != nil {
		return err
	}

	const lastYear = 9999 // of RFC 3339
	out := bufio.NewWriter(w)
	for range count {
		if after = schedule.Next(after); after.IsZero() || after.Year() > lastYear {
			break
		}
		if _, err := fmt.Fprintln(out, strings.TrimSpace(after.Format(time.RFC3339)+" "+id)); err != nil {
			return err
		}
	}
	return out.Flush()
}
