package cron

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf16"

	"highlander"
)

// Crontab is the content of a crontab file.
type Crontab struct {
	Entries []Entry

	// Warnings are about lines that may not do what their author expects. Each is one line that
	// begins with "line N: ".
	Warnings []string
}

// Entry is one job of a crontab.
type Entry struct {
	// ID comes from an "# id: NAME" comment above the line, or else from the command.
	ID   string
	Line int // from 1

	Schedule string
	Zone     *time.Location // CRON_TZ, or else the zone given to ParseCrontab

	Command string   // for the shell, without a final &
	Input   string   // its standard input: what follows a % in the line
	Env     []string // the variables that are set above the line, as NAME=value
}

// Getenv returns the value of a variable in Env, or "" if it is not set.
func (e Entry) Getenv(name string) string { return getenv(e.Env, name) }

func getenv(env []string, name string) string {
	for _, variable := range env {
		if value, ok := strings.CutPrefix(variable, name+"="); ok {
			return value
		}
	}
	return ""
}

// ParseCrontab reads a user's crontab as cron does. zone applies until a CRON_TZ line; nil means
// UTC. The error is one line with the line number, the field and the cause.
//
// A system crontab is refused, as its user column would be run as the command. To recognize one,
// ParseCrontab looks at the programs and the users of this machine.
func ParseCrontab(data []byte, zone *time.Location) (Crontab, error) {
	zone = cmp.Or(zone, time.UTC)
	p := &crontabParser{defaultZone: zone, zone: zone, warned: map[string]bool{}}
	for i, line := range splitLines(data) {
		p.line = i + 1
		if err := p.parseLine(line); err != nil {
			return Crontab{}, fmt.Errorf("line %d: %w", p.line, err)
		}
	}
	if err := assignIDs(p.Entries); err != nil {
		return Crontab{}, err
	}
	return p.Crontab, nil
}

// splitLines accepts the encodings and line ends of any editor.
func splitLines(data []byte) []string {
	text := string(data)
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		if len(data) >= 2 && order.Uint16(data) == 0xfeff {
			units := make([]uint16, len(data)/2)
			_ = binary.Read(bytes.NewReader(data), order, units) // data is long enough
			text = string(utf16.Decode(units))
		}
	}

	lines := regexp.MustCompile(`\r*\n|\r`).Split(strings.TrimSuffix(text, "\x1a"), -1)
	for i, line := range lines {
		lines[i] = strings.TrimSpace(strings.TrimPrefix(line, "\ufeff")) // files may have been concatenated
	}
	return lines
}

type crontabParser struct {
	Crontab
	defaultZone *time.Location

	line   int
	zone   *time.Location
	env    []string
	id     string          // for the next entry
	warned map[string]bool // by variable
}

var (
	idComment  = regexp.MustCompile(`^(?i:id)\s*:(.*)$`)
	assignment = regexp.MustCompile(`^["']?([A-Za-z_][\w.-]*)["']?[\s\x{a0}]*=(.*)$`)
	exported   = regexp.MustCompile(`^export\s+(\w+)`)

	// extraField matches the first word of a command if the schedule has more than five fields.
	extraField = regexp.MustCompile(`^(?i:[*?0-9]|sun|mon|tue|wed|thu|fri|sat|[,/-][*0-9]|[,-](sun|mon|tue|wed|thu|fri|sat))+$`)
)

func (p *crontabParser) parseLine(line string) error {
	switch {
	case line == "":
		return nil
	case strings.Contains(line, "\x00"):
		return errors.New("it has a NUL byte; a text file in UTF-8 is required")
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

func (p *crontabParser) warn(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf("line %d: ", p.line)+fmt.Sprintf(format, args...))
}

func (p *crontabParser) parseComment(text string) error {
	m := idComment.FindStringSubmatch(text)
	if m == nil {
		words, _ := cutSchedule(text)
		if _, err := parseWords(words, time.UTC); err == nil {
			p.id = "" // it belongs to this entry, which is commented out
		}
		return nil
	}

	id, err := unquote(strings.TrimSpace(m[1]))
	if err = cmp.Or(err, highlander.ValidateID(id)); err != nil {
		return fmt.Errorf("id comment: %w", err)
	}
	p.id = id
	return nil
}

// parseAssignment keeps the value out of errors and warnings, as it may be a secret.
func (p *crontabParser) parseAssignment(name, value string) error {
	value, err := unquote(value)
	if err != nil {
		return fmt.Errorf("variable %.40s: %w", name, err)
	}
	if name == "CRON_TZ" {
		if p.zone = p.defaultZone; value != "" {
			if p.zone, err = LoadZone(value); err != nil {
				return fmt.Errorf("CRON_TZ: %w", err)
			}
		}
	}
	if warning := p.warningFor(name, value); warning != "" && !p.warned[name] {
		p.warned[name] = true
		p.warn("%s", warning)
	}

	p.env = slices.DeleteFunc(p.env, func(variable string) bool { return strings.HasPrefix(variable, name+"=") })
	p.env = append(p.env, name+"="+value)
	return nil
}

func (p *crontabParser) warningFor(name, value string) string {
	switch {
	case name == "MAILTO":
		return "MAILTO is ignored: the output of a job goes to the log, marked with its id"
	case name == "RANDOM_DELAY":
		return "RANDOM_DELAY is ignored: jobs start at their ticks"
	case name == "TZ" && value != p.zone.String():
		return "TZ is only passed to the commands; the time zone of the schedules is set with CRON_TZ"
	case name == "PATH" && strings.ContainsAny(value, "$~"):
		return "PATH is taken as it is written: as in cron, $ and ~ are not expanded"
	}
	return ""
}

func unquote(value string) (string, error) {
	if value == "" || value[0] != '"' && value[0] != '\'' {
		return value, nil
	}
	if len(value) < 2 || value[len(value)-1] != value[0] {
		return "", fmt.Errorf("the value begins with %c and must end with it; a comment needs a line of its own", value[0])
	}
	return value[1 : len(value)-1], nil
}

func (p *crontabParser) parseEntry(line string) error {
	words, rest := cutSchedule(line)
	if _, err := parseWords(words, p.zone); err != nil {
		return err
	}
	command, input, hasInput := cutInput(rest)
	switch first, _ := cutWord(command); {
	case first == "" || first[0] == '#':
		return errors.New("command: it is missing; write it after the schedule")
	case extraField.MatchString(first):
		return fmt.Errorf("command: it begins with %.40q, which looks like a sixth field; %s; for seconds, write an interval such as @every 30s", first, fiveFields)
	}
	if err := checkUserColumn(command, getenv(p.env, "PATH")); err != nil {
		return err
	}
	command = p.keepInForeground(command)
	if hasInput {
		p.warn(`as in cron, the command ends at the first %%, and the rest is its standard input; write \%% for a percent sign`)
	}

	p.Entries = append(p.Entries, Entry{
		ID:       p.id,
		Line:     p.line,
		Schedule: strings.Join(words, " "),
		Zone:     p.zone,
		Command:  command,
		Input:    input,
		Env:      slices.Clone(p.env),
	})
	p.id = ""
	return nil
}

var (
	finalAmpersand = regexp.MustCompile(`^(.*[^\s\\&|<>])\s*&\s*$`)
	innerAmpersand = regexp.MustCompile(`[^&|<>]&[\s)]`)
	waitCommand    = regexp.MustCompile(`\bwait\b`)

	// literalText matches what the shell does not interpret: escapes, quotes and a comment.
	literalText = regexp.MustCompile(`\\.|'[^']*'|"(\\.|[^"\\])*"|\s#.*`)
)

// keepInForeground returns command without a final &, and warns of any other. Cron lets background
// processes live on, but here they end with the shell, and the run would succeed without its work.
func (p *crontabParser) keepInForeground(command string) string {
	if m := finalAmpersand.FindStringSubmatch(command); m != nil {
		command = m[1]
		p.warn("the final & is ignored: the run lasts until the command has ended")
	}
	if code := literalText.ReplaceAllString(command, "_"); innerAmpersand.MatchString(code) && !waitCommand.MatchString(code) {
		p.warn("what & starts in the background is killed when the rest of the command has ended; end the line with wait")
	}
	return command
}

// cutSchedule splits a line into the words of its schedule and the rest.
func cutSchedule(line string) (words []string, rest string) {
	count := 5
	if first, _ := cutWord(line); strings.EqualFold(first, "@every") {
		count = 2
	} else if strings.HasPrefix(first, "@") {
		count = 1
	}
	for rest = line; rest != "" && len(words) < count; {
		var word string
		word, rest = cutWord(rest)
		words = append(words, word)
	}
	return words, rest
}

// cutWord splits text, which does not begin with white space, after its first word.
func cutWord(text string) (word, rest string) {
	end := strings.IndexFunc(text, unicode.IsSpace)
	if end < 0 {
		return text, ""
	}
	return text[:end], strings.TrimLeftFunc(text[end:], unicode.IsSpace)
}

// cutInput splits a command at its first unescaped %. Further ones stand for line breaks.
func cutInput(text string) (command, input string, hasInput bool) {
	var parts []string
	var part []byte
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '\\' && i+1 < len(text):
			if i++; text[i] != '%' {
				part = append(part, '\\')
			}
			part = append(part, text[i])
		case text[i] == '%':
			parts = append(parts, string(part))
			part = part[:0]
		default:
			part = append(part, text[i])
		}
	}
	parts = append(parts, string(part))

	input = strings.Join(parts[1:], "\n")
	if input != "" && !strings.HasSuffix(input, "\n") {
		input += "\n"
	}
	return parts[0], input, len(parts) > 1
}
