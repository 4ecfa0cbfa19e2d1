package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"highlander"
	"highlander/cmd/highlander/internal/host"
	"highlander/cron"
	"highlander/internal/jobset"
)

const (
	defaultShell = "/bin/sh"

	// maxCrontabSize keeps a wrong file, such as /dev/zero, from being read for ever.
	maxCrontabSize = 1 << 20
)

// readCrontab returns the content of the file.
func (f *cronFlags) readCrontab() ([]byte, error) {
	file, err := os.Open(f.file)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()

	data, err := io.ReadAll(io.LimitReader(file, maxCrontabSize+1))
	if len(data) > maxCrontabSize {
		return nil, fmt.Errorf("%s is too large; at most %d bytes are allowed", f.file, maxCrontabSize)
	}
	return data, err
}

// parseCrontab returns the jobs of a crontab, whose ids lack its name. It does not change f. The
// error joins one error for each bad line, which begins with the name of the file.
func (f *cronFlags) parseCrontab(data []byte) (jobs []cronJob, warnings []string, err error) {
	path, _ := filepath.Abs(f.file) // without a path, the text decides
	tab, err := cron.CrontabFile{Zone: f.zone, System: f.system, Path: filepath.ToSlash(path)}.Parse(data)
	b := &jobBuilder{flags: f, warnings: tab.Warnings, errs: splitErrors(err)}
	for _, entry := range tab.Entries {
		job, err := b.build(entry)
		if err != nil {
			b.errs = append(b.errs, fmt.Errorf("line %d: %w", entry.Line, err))
		}
		jobs = append(jobs, job)
	}

	if len(b.errs) > 0 {
		slices.SortStableFunc(b.errs, func(a, b error) int { return lineOf(a.Error()) - lineOf(b.Error()) })
		for i, err := range b.errs {
			b.errs[i] = fmt.Errorf("%s: %w", f.file, err)
		}
		return nil, nil, errors.Join(b.errs...)
	}

	if f.id != "" && len(jobs) > jobset.MaxNamedJobs {
		return nil, nil, fmt.Errorf("%s: it has %d jobs; at most %d are allowed with --id, so split it into several crontabs", f.file, len(jobs), jobset.MaxNamedJobs)
	}

	slices.SortStableFunc(b.warnings, func(a, b string) int { return lineOf(a) - lineOf(b) })
	if b.usesDefaultZone {
		b.warnings = append(b.warnings, defaultZoneWarnings()...)
	}
	if len(jobs) == 0 {
		b.warnings = append(b.warnings, "it has no job; highlander cron waits for a reload")
	}
	return jobs, b.warnings, nil
}

// splitErrors is the inverse of [errors.Join].
func splitErrors(err error) []error {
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
	if all := splitErrors(err); len(all) > 1 {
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
	flags *cronFlags

	errs            []error
	warnings        []string
	usesDefaultZone bool
}

func (b *jobBuilder) warn(entry cron.Entry, warning string) {
	b.warnings = append(b.warnings, fmt.Sprintf("line %d: %s", entry.Line, warning))
}

func (b *jobBuilder) build(entry cron.Entry) (cronJob, error) {
	flags := b.flags.jobFlags
	flags.zone = entry.Zone
	if err := flags.override(entry.Flags); err != nil {
		return cronJob{}, fmt.Errorf("the flags above it: %w", err)
	}
	if name := b.flags.id; name != "" {
		if err := highlander.ValidateID(jobset.JobID(name, entry.ID)); err != nil {
			return cronJob{}, fmt.Errorf("id comment, with the name of the crontab: %w", err)
		}
	}

	job := flags.newJob()
	job.ID, job.namedID, job.Schedule = entry.ID, entry.NamedID, entry.Schedule
	job.line, job.text = entry.Line, strings.Join(strings.Fields(entry.User+" "+entry.Command+" "+entry.Input), " ")
	if !flags.zoneGiven && entry.Getenv("CRON_TZ") == "" && dependsOnZone(job) {
		b.usesDefaultZone = true
	}
	if hasEnded(job) {
		b.warn(entry, endedWarning)
	}

	if err := cmp.Or(job.setCommand(entry), job.setUser(entry), b.checkProgram(entry)); err != nil {
		if !b.flags.checkOnly {
			return cronJob{}, err
		}
		b.warn(entry, "highlander cron would not start here: "+err.Error())
	}
	return job, nil
}

// setCommand has the job run the command of an entry in its shell.
func (j *cronJob) setCommand(entry cron.Entry) error {
	shell := cmp.Or(entry.Getenv("SHELL"), defaultShell)
	j.env = append(slices.Clip(entry.Env), "SHELL="+shell)
	j.command.Dir = cmp.Or(entry.Getenv("HOME"), j.command.Dir)
	j.command.Args = []string{shell, "-c", entry.Command}
	if entry.Input != "" {
		j.command.Args = []string{defaultShell, "-c", `printf %s "$3" | "$1" -c "$2"`, "sh", shell, entry.Command, entry.Input}
	}
	j.command.Path = j.command.Args[0]

	if _, err := exec.LookPath(shell); err != nil {
		return fmt.Errorf("its SHELL cannot be run: %w", err)
	}
	return nil
}

// checkProgram warns of a program that is not installed. It refuses one that is evidently a user
// column which the text of the file did not reveal, as no run could succeed.
func (b *jobBuilder) checkProgram(entry cron.Entry) error {
	program, missing := host.MissingProgram(entry.Command, cmp.Or(entry.Getenv("PATH"), os.Getenv("PATH")))
	if !missing {
		return nil
	}

	warning := fmt.Sprintf("%.80q is not installed here, or is not executable", program)
	if b.flags.system == nil && entry.User == "" && mayBeUserColumn(entry.Command, program) {
		if _, err := host.LookupUser(program); err == nil {
			return fmt.Errorf("%.40q is a user here, and not a program; say whether the file has a user column with --system or --system=false", program)
		}
		warning += "; if it is a user column, give --system"
	}
	b.warn(entry, warning)
	return nil
}
