// Package cronhost loads a crontab file for "highlander cron", checks its jobs against this host, and
// reloads it. Package crontab parses the syntax.
package cronhost

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/cmd/highlander/internal/daemonclient"
	"highlander/internal/base/safeerr"
	"highlander/internal/connect/smallfile"
	"highlander/internal/crontab"
	"highlander/internal/crontab/cronline"
	"highlander/internal/crontab/jobset"
)

const (
	defaultShell = "/bin/sh"

	// maxSize keeps a wrong file, such as /dev/zero, from being read for ever.
	maxSize = 1 << 20
)

// File is a crontab file, and how to make jobs of its lines.
type File struct {
	Path   string
	Name   string         // of the crontab; empty if it has none
	Zone   *time.Location // until a CRON_TZ line
	System *bool          // whether it has a user column; if nil, its path and text decide

	// CheckOnly makes what this host lacks a warning, as the jobs may run on another host.
	CheckOnly bool

	// NewJob returns a job that lacks its id, its schedule and its program. The flags are those of
	// the comments above its line, and may override zone.
	NewJob func(zone *time.Location, flags []string) (Job, error)

	mount fileMount // set by Load
}

// ExposedError refuses a crontab that other users can change.
type ExposedError string

func (e ExposedError) Error() string { return string(e) }

// Load reads the file for the first time. With an [ExposedError] it also returns the content, so that its
// other refusals can be listed.
func (f *File) Load() ([]byte, error) {
	f.mount = mountOf(f.Path)
	return f.read()
}

func (f *File) read() ([]byte, error) {
	file, err := os.Open(f.Path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()

	data, err := io.ReadAll(io.LimitReader(file, maxSize+1))
	if len(data) > maxSize {
		return nil, fmt.Errorf("%s is too large; at most %d bytes are allowed", f.Path, maxSize)
	}
	return data, cmp.Or(err, checkWriters(file))
}

// Parse returns the jobs of a crontab, whose ids lack its name. The error joins one error for each bad line
// and each refusal, which begins with the name of the file. If all lines are valid, Parse returns the jobs
// of a refused file too, so that their ticks can be printed. They must not run.
//
// The start of "highlander cron", each reload and "cron next" all call Parse, so it is the place for
// refusals and warnings about a crontab.
func (f *File) Parse(data []byte) (jobs []Job, warnings []string, err error) {
	path, _ := filepath.Abs(f.Path) // without a path, the text decides
	tab, err := crontab.Parse(data, crontab.Options{Zone: f.Zone, System: f.System, Path: filepath.ToSlash(path)})
	b := &jobBuilder{file: f, warnings: tab.Warnings, errs: SplitErrors(err)}
	for _, entry := range tab.Entries {
		job, err := b.build(entry)
		if err != nil {
			b.errs = append(b.errs, fmt.Errorf("line %d: %w", entry.Line, err))
			continue
		}
		jobs = append(jobs, job)
	}

	slices.SortStableFunc(b.errs, func(a, b error) int { return lineOf(a.Error()) - lineOf(b.Error()) })
	err = f.joinErrors(append(b.errs, f.refusals(tab.Entries, jobs)...))
	if len(b.errs) > 0 {
		return nil, nil, err
	}

	slices.SortStableFunc(b.warnings, func(a, b string) int { return lineOf(a) - lineOf(b) })
	if len(jobs) == 0 {
		b.warnings = append(b.warnings, "it has no job; highlander cron waits for a reload")
	}
	return jobs, b.warnings, err
}

// refusals returns the reasons not to run a crontab, other than its bad lines.
func (f *File) refusals(entries []crontab.Entry, jobs []Job) (errs []error) {
	if path := pathForCron("/", f.Path); path != "" {
		errs = append(errs, fmt.Errorf("this host's cron daemon runs it too; move %s out of cron's reach, such as to /etc/highlander", path))
	}
	if err := CheckZone(jobs...); err != nil {
		errs = append(errs, fmt.Errorf("%w; CRON_TZ in the file works too", err))
	}
	for _, entry := range entries {
		if err := checkDirectory(entry); err != nil {
			errs = append(errs, err)
		}
	}
	if f.Name == "" {
		return append(errs, checkIDs(entries)...)
	}
	if len(entries) > jobset.MaxNamedJobs {
		errs = append(errs, fmt.Errorf("it has %d jobs; at most %d are allowed with --id, so split it into several crontabs", len(entries), jobset.MaxNamedJobs))
	}
	return errs
}

// checkIDs refuses derived ids in a crontab without a name. An edit changes such an id, and old and new nodes
// then both run the line. The remedy for each line is the comment that keeps its id. The last line comes first,
// so that the numbers stay valid while the user inserts the comments.
func checkIDs(entries []crontab.Entry) (errs []error) {
	for _, entry := range slices.Backward(entries) {
		if !entry.NamedID {
			errs = append(errs, fmt.Errorf("above line %d, write: # id: %s", entry.Line, entry.ID))
		}
	}
	if len(errs) == 0 {
		return nil
	}
	return slices.Insert(errs, 0, errors.New("without --id, each job needs an id comment, or an edit runs it twice; "+
		"for a new set-up, add --id NAME; if nodes already run this file, --id would change its ids, so add these comments instead, in this order"))
}

// joinErrors joins errors about the file, and begins each with its name.
func (f *File) joinErrors(errs []error) error {
	named := make([]error, len(errs))
	for i, err := range errs {
		named[i] = smallfile.Error{Err: fmt.Errorf("%s: %w", f.Path, err)}
	}
	return errors.Join(named...)
}

// LogJobs logs the ids that were derived, and what may not work as the author of the jobs expects.
func (f *File) LogJobs(log *slog.Logger, jobs []Job, warnings []string) {
	for _, warning := range warnings {
		log.Warn("check the crontab", "file", f.Path, "warning", warning)
	}

	for _, job := range jobs {
		if !job.NamedID {
			log.Info("the crontab has a job", "id", jobset.JobID(f.Name, job.ID), "file", f.Path, "line", job.Source.Line)
		}
	}
}

// SplitErrors is the inverse of [errors.Join].
func SplitErrors(err error) []error {
	var joined interface{ Unwrap() []error }
	switch {
	case err == nil:
		return nil
	case errors.As(err, &joined):
		return slices.Clone(joined.Unwrap())
	}
	return []error{err}
}

// firstError returns the first of joined errors, with the number of the others.
func firstError(err error) error {
	if all := SplitErrors(err); len(all) > 1 {
		return fmt.Errorf("%w (and %d more)", all[0], len(all)-1)
	}
	return err
}

// lineOf returns the N of a message that begins with "line N: ".
func lineOf(message string) (line int) {
	_, _ = fmt.Sscanf(message, "line %d:", &line)
	return line
}

// jobBuilder turns the entries of one crontab into jobs for this host.
type jobBuilder struct {
	file *File

	errs     []error
	warnings []string
}

func (b *jobBuilder) warn(entry crontab.Entry, warning string) {
	b.warnings = append(b.warnings, fmt.Sprintf("line %d: %s", entry.Line, warning))
}

func (b *jobBuilder) build(entry crontab.Entry) (Job, error) {
	job, err := b.file.NewJob(entry.Zone, entry.Flags)
	if err != nil {
		return Job{}, fmt.Errorf("the flags above it: %w", err)
	}
	if name := b.file.Name; name != "" {
		if err := highlander.ValidateID(jobset.JobID(name, entry.ID)); err != nil {
			return Job{}, fmt.Errorf("id comment, with the name of the crontab: %w", err)
		}
	}

	job.ID, job.NamedID, job.Schedule = entry.ID, entry.NamedID, entry.Schedule
	job.Source.Line = entry.Line
	if !job.PrivateOutput {
		job.Source.Command = safeerr.Line(safeerr.Command(entry.Command), cronline.MaxCommandLen)
	}
	job.Text = strings.Join(strings.Fields(entry.User+" "+entry.Command+" "+entry.Input), " ")
	job.Definition = definitionOf(entry)
	job.ZoneGiven = job.ZoneGiven || entry.Getenv("CRON_TZ") != ""
	if hasEnded(job) {
		b.warn(entry, endedWarning)
	}

	if err := cmp.Or(job.setCommand(entry), job.setUser(entry), b.checkProgram(entry)); err != nil {
		if !b.file.CheckOnly {
			return Job{}, err
		}
		b.warn(entry, "highlander cron would not start here: "+err.Error())
	}
	if daemonclient.OutlivesStop(job.Command.Args) {
		b.warn(entry, daemonclient.JobWarning)
	}
	return job, nil
}

// checkProgram warns of a program that is not installed. It refuses one that is evidently a user
// column which the text of the file did not reveal, as no run could succeed.
func (b *jobBuilder) checkProgram(entry crontab.Entry) error {
	program, missing := MissingProgram(entry.Command, cmp.Or(entry.Getenv("PATH"), os.Getenv("PATH")))
	if !missing {
		return nil
	}

	warning := fmt.Sprintf("%.80q is not installed here, or is not executable", program)
	if b.file.System == nil && entry.User == "" && mayBeUserColumn(entry.Command, program) {
		if _, err := lookupUser(program); err == nil {
			return fmt.Errorf("%.40q is a user here, and not a program; say whether the file has a user column with --system or --system=false", program)
		}
		warning += "; if it is a user column, give --system"
	}
	b.warn(entry, warning)
	return nil
}

// mayBeUserColumn reports whether word is the first of several in command, and is no path.
func mayBeUserColumn(command, word string) bool {
	words := strings.Fields(command)
	if len(words) < 2 || words[0] != word {
		return false
	}
	isPath := strings.Contains(word, "/")
	nextIsFlagOrOperator := strings.ContainsAny(words[1][:1], "-<>|&;")
	return !isPath && !nextIsFlagOrOperator
}
