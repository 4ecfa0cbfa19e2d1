// Package crontab parses crontab files, and derives the ids of their jobs. The result is the same on
// every host. See docs/reference/crontab.md for the format.
package crontab

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"highlander/cron"
	"highlander/internal/connect/smallfile"
)

// Crontab is the content of a crontab file.
type Crontab struct {
	Entries []Entry

	// Warnings describe lines that are valid, but may not do what their author expects.
	Warnings []Problem

	// Errors has one problem for each bad line. Entries then has the valid lines, so that the caller can check them
	// further. Do not run those lines, because their ids may differ from the ids in the corrected file.
	Errors []Problem
}

// Problem is an error or a warning about one line.
type Problem struct {
	Line int    // counted from 1
	Text string // has no line break
}

func (p Problem) Error() string { return fmt.Sprintf("line %d: %s", p.Line, p.Text) }

// File is a file for [Parse].
type File struct {
	// Path is absolute, or empty. Parse does not open it, and uses it to recognize /etc/crontab and
	// the files in /etc/cron.d.
	Path string
	Data []byte
}

// Entry is one job of a crontab.
type Entry struct {
	// ID comes from an "# id: NAME" comment above the line. Without that comment, it is derived
	// from the command.
	ID   string
	Line int // the line number, counted from 1

	Schedule string
	Zone     *time.Location // from CRON_TZ, or else the zone given to the parser

	Command string   // the command line, to be run by a shell
	Input   string   // the command's standard input: what follows the first unescaped % in the line
	Env     []string // the variables that are set above the line, as NAME=value

	NamedID bool     // ID comes from an "# id:" comment
	User    string   // the user column of a system crontab, or ""
	Flags   []string // the words of the "# highlander: --flag" comments above the line, unchecked
}

// Getenv returns the value of a variable in Env, or "" if it is not set.
func (e Entry) Getenv(name string) string { return getenv(e.Env, name) }

func getenv(env []string, name string) string {
	for _, text := range env {
		if value, ok := strings.CutPrefix(text, name+"="); ok {
			return value
		}
	}
	return ""
}

// Options say how to read a crontab.
type Options struct {
	// Zone applies to the jobs above the first CRON_TZ line; nil means UTC.
	Zone *time.Location

	// System says whether the jobs have a user column, as in /etc/crontab. If it is nil, Parse
	// decides from the text of the jobs and from File.Path, and refuses a file that is ambiguous.
	System *bool
}

// Parse reads the files of a user's crontab or a system crontab, and returns a result for each. Every
// file has its own variables, but all or none have a user column, and ids are unique among them. The
// result does not depend on the programs or the users of this host.
//
// Parse refuses files whose entries together would have more than 64 MiB in [Entry.Env]. Each
// variable counts as at least 64 bytes.
func Parse(opts Options, files ...File) []Crontab {
	zone, envSize := cmp.Or(opts.Zone, time.UTC), 0
	parsers := make([]*parser, len(files))
	for i, file := range files {
		p := &parser{path: file.Path, defaultZone: zone, zone: zone, envSize: &envSize, variables: map[string]variable{}, warned: map[string]bool{}, errors: map[int]error{}}
		if err := p.parseLines(file.Data); err != nil {
			p.Crontab, p.errors = Crontab{}, map[int]error{p.line: err}
		}
		parsers[i] = p
	}
	cutUserColumns(parsers, opts)
	assignIDs(parsers)

	tabs := make([]Crontab, len(files))
	for i, p := range parsers {
		p.Entries = slices.DeleteFunc(p.Entries, func(e Entry) bool { return p.errors[e.Line] != nil })
		for _, line := range slices.Sorted(maps.Keys(p.errors)) {
			p.Errors = append(p.Errors, Problem{line, p.errors[line].Error()})
		}
		tabs[i] = p.Crontab
	}
	return tabs
}

// parseLines parses all lines of a file. It returns an error about p.line if the file is unusable as a whole.
func (p *parser) parseLines(data []byte) error {
	text, err := smallfile.Decode(data)
	lines := splitLines(string(text))
	if err != nil {
		p.line = len(lines)
		return err
	}

	for i, line := range lines {
		p.line = i + 1
		if strings.Contains(line, "\x00") { // the other lines are probably not text either
			return smallfile.ErrNotText
		}
		p.fail(p.line, p.parseLine(line))
		if *p.envSize > maxEnvSize {
			return fmt.Errorf("each job gets a copy of the variables above it, and these copies exceed the limit of %d MiB; "+
				"use fewer variables, or split the crontab", maxEnvSize>>20)
		}
	}
	if p.next.flags != nil {
		p.warn(p.next.flagsLine, "these flags have no effect, as no job follows; write them above its line")
	}
	return nil
}

// Each entry has its own copy of the variables, so a small file can need gigabytes. maxEnvSize limits
// the sum of all copies. A short variable costs more memory than its text, and so counts as
// minVariableSize.
const (
	maxEnvSize      = 64 << 20
	minVariableSize = 64
)

// variable is the latest assignment to a name.
type variable struct {
	line int
	text string // NAME=value
}

type parser struct {
	Crontab
	path        string
	defaultZone *time.Location
	errors      map[int]error // by line number

	line      int
	zone      *time.Location
	variables map[string]variable // by name
	envSize   *int                // of the entries of all files; see maxEnvSize
	next      annotations         // the id and flags for the next entry, from the comments above it
	warned    map[string]bool     // the variables for which a warning has been given
}

// fail records err as the error of a line. It does nothing if err is nil or the line already has an
// error.
func (p *parser) fail(line int, err error) {
	if err != nil && p.errors[line] == nil {
		p.errors[line] = err
	}
}

func (p *parser) warn(line int, text string) {
	p.Warnings = append(p.Warnings, Problem{line, text})
}

var (
	assignment = regexp.MustCompile(`^["']?([A-Za-z_][\w.-]*)["']?[\s\x{a0}]*=(.*)$`)
	exported   = regexp.MustCompile(`^export\s+(\w+)`)
)

func (p *parser) parseLine(line string) error {
	switch {
	case line == "":
		return nil
	case line[0] == '#':
		return p.parseComment(strings.TrimSpace(strings.TrimLeft(line, "#")))
	}
	if m := assignment.FindStringSubmatch(line); m != nil {
		return p.parseAssignment(m[1], strings.TrimSpace(m[2]))
	}
	if m := exported.FindStringSubmatch(line); m != nil {
		return fmt.Errorf("a crontab has no export; write %.40s=value", m[1])
	}
	return p.parseEntry(line)
}

// parseAssignment sets a variable for the following entries. It keeps the value out of errors and
// warnings, because the value may be a secret.
func (p *parser) parseAssignment(name, value string) error {
	if err := checkHiddenJob(name, value); err != nil {
		return err
	}
	value, err := unquote(value)
	if err != nil {
		return fmt.Errorf("variable %.40s: %w", name, err)
	}

	if name == "CRON_TZ" {
		zone := p.defaultZone
		if value != "" {
			if zone, err = cron.LoadZone(value); err != nil {
				return fmt.Errorf("CRON_TZ: %w", err)
			}
		}
		p.zone = zone
	}
	if warning := p.warningFor(name, value); warning != "" && !p.warned[name] {
		p.warned[name] = true
		p.warn(p.line, warning)
	}

	p.variables[name] = variable{line: p.line, text: name + "=" + value}
	return nil
}

// copyEnv returns the variables in the order of their lines, and adds their size to p.envSize.
func (p *parser) copyEnv() (env []string) {
	for _, v := range slices.SortedFunc(maps.Values(p.variables), func(a, b variable) int { return a.line - b.line }) {
		env = append(env, v.text)
		*p.envSize += max(len(v.text), minVariableSize)
	}
	return env
}

// afterValues matches the value of a variable and any further assignments after it, and captures
// the rest of the line.
var afterValues = regexp.MustCompile(`^(?:"[^"]*"|'[^']*'|[^\s"']\S*)(?:\s+\w+=(?:"[^"]*"|'[^']*'|\S*))*\s+(.+)$`)

// checkHiddenJob refuses a line such as "TZ=Asia/Tokyo 0 5 * * * ./report". Cron would take the job
// for a part of the variable's value, and never run it.
func checkHiddenJob(name, value string) error {
	m := afterValues.FindStringSubmatch(strings.ReplaceAll(value, "\u00a0", " "))
	if m == nil {
		return nil
	}
	words, command, err := cutJob(m[1])
	switch {
	case err != nil:
		return nil //nolint:nilerr // it is an ordinary value
	case name == "TZ" || name == "CRON_TZ":
		return fmt.Errorf("variable %s: a job follows its value; write CRON_TZ=ZONE on a line of its own, above the job", name)
	// An ordinary value can happen to contain five numbers and a word. So take the text for a job
	// only if its schedule has a wildcard, or its command has a path.
	case slices.ContainsFunc(words, isWildcard) || strings.Contains(command, "/"):
		return fmt.Errorf("variable %.40s: a job follows its value; write the variable on a line of its own, or quote the whole value", name)
	}
	return nil
}

func isWildcard(field string) bool { return field[0] == '*' || field[0] == '?' }

func (p *parser) warningFor(name, value string) string {
	switch {
	case name == "MAILTO" && value != "":
		return "MAILTO is ignored: the output of a job goes to the log; for a mail about failures, use --notify of highlander cron"
	case name == "RANDOM_DELAY":
		return "RANDOM_DELAY is ignored: jobs start at their ticks"
	case name == "USER" || name == "LOGNAME":
		return name + " does not change the user who runs the jobs; write a user column, as in /etc/crontab, or start highlander as that user"
	case name == "TZ" && value != p.zone.String():
		return "TZ is only passed to the commands; the time zone of the schedules is set with CRON_TZ"
	case name == "PATH" && strings.ContainsAny(value, "$~"):
		return "PATH is taken as it is written: as in cron, $ and ~ are not expanded"
	}
	return ""
}

// parseEntry parses the line of a job. A user column stays in Entry.Command for now, because only
// the whole file shows whether there is such a column.
func (p *parser) parseEntry(line string) error {
	above := p.next
	p.next = annotations{}
	words, rest, err := cutJob(line)
	if err != nil {
		return err
	}

	command, input, hasInput := cutInput(rest)
	if hasInput {
		p.warn(p.line, `as in cron, the command ends at the first %, and the rest is its standard input; write \% for a percent sign`)
	}
	if above.idWarning != "" {
		p.warn(p.line, above.idWarning)
	}
	env := p.copyEnv()
	p.checkShellSyntax(command, getenv(env, "SHELL"))

	p.Entries = append(p.Entries, Entry{
		ID:       above.id,
		Line:     p.line,
		Schedule: strings.Join(words, " "),
		Zone:     p.zone,
		Command:  command,
		Input:    input,
		Env:      env,
		NamedID:  above.id != "",
		Flags:    above.flags,
	})
	return nil
}

var (
	// literalText matches the parts of a shell command in which &> is not an operator: an escaped
	// character, quoted text and a comment.
	literalText = regexp.MustCompile(`\\.|'[^']*'|"(\\.|[^"\\])*"|\s#.*`)

	bashRedirection    = regexp.MustCompile(`[^&]&>`)
	trailingAnnotation = regexp.MustCompile(`\s#\s*(?i:highlander)\s*:\s*--`)

	// typography matches a space other than ASCII's, an invisible character, or a word that begins with a curly
	// quote or a dash other than ASCII's.
	typography = regexp.MustCompile(`([^\P{Zs} ]|\p{Cf})|[\s=]([‘’“”„‐‑–—−])`)
)

func describeTypography(char rune) string {
	switch {
	case char == '\u00a0', char == '\u202f':
		return "a no-break space"
	case unicode.IsSpace(char):
		return "a typographic space"
	case unicode.Is(unicode.Cf, char):
		return "an invisible character"
	}
	return "the typographic character " + string(char)
}

// HasJob reports whether data, which may be the beginning of a file, has the line of a job.
func HasJob(data []byte) bool {
	text, _ := smallfile.Decode(data) // after an error, it has the valid beginning
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		// This is much faster than cutJob for the lines of a log, which begin with a date and a time.
		words, _ := cutWords(line, 2)
		if !strings.HasPrefix(line, "@") && strings.Trim(strings.Join(words, ""), "0123456789*?,/-") != "" {
			continue
		}
		if _, _, err := cutJob(line); err == nil {
			return true
		}
	}
	return false
}

func (p *parser) checkShellSyntax(command, shellPath string) {
	shell := path.Base(shellPath)
	unquoted := literalText.ReplaceAllString(command, "_")
	if shell != "bash" && shell != "zsh" && bashRedirection.MatchString(unquoted) {
		p.warn(p.line, "a POSIX shell such as dash reads &> as & and >: it puts the command in the background, "+
			"and neither redirects its output nor reports its exit code; write >FILE 2>&1, or set SHELL=/bin/bash")
	}
	if m := typography.FindStringSubmatch(unquoted); m != nil {
		char, _ := utf8.DecodeRuneInString(m[1] + m[2])
		p.warn(p.line, fmt.Sprintf("the command has %s (%U), which the shell reads as a letter; it may come from a web page, so type it again", describeTypography(char), char))
	}
	if trailingAnnotation.MatchString(command) {
		p.warn(p.line, "flags after the command have no effect; write the comment on a line of its own, above the job")
	}
}
