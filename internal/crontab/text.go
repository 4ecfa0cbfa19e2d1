package crontab

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"highlander/cron"
)

var lineEnd = regexp.MustCompile(`\r*\n|\r`)

// splitLines splits a crontab into trimmed lines. It accepts the line ends of Unix, Windows and
// classic Mac OS.
func splitLines(text string) []string {
	lines := lineEnd.Split(strings.TrimSuffix(text, "\x1a"), -1)
	for i, line := range lines {
		// Any line can begin with a byte order mark, because files may have been concatenated.
		lines[i] = strings.TrimSpace(strings.TrimPrefix(line, "\ufeff"))
	}
	return lines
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

var errNoCommand = errors.New("command: it is missing; write it after the schedule")

// fieldLike matches a word that looks like a field of a schedule, and cannot be the start of a
// command.
var fieldLike = regexp.MustCompile(`^(?i:[*?0-9]|` + dayName + `|[,/-][*0-9]|[,-]` + dayName + `|([0-7]|` + dayName + `)(l\b|#[0-9]))+$`)

const dayName = `(sun|mon|tue|wed|thu|fri|sat)`

// cutJob splits a job's line into the words of its schedule and the rest of the line. It returns an
// error if the schedule is invalid or no command follows it.
func cutJob(line string) (words []string, rest string, err error) {
	if len(line) > 1 && line[0] == '-' { // in cronie, a leading - turns off the logging of the job
		line = strings.TrimSpace(line[1:])
	}
	words, rest = cutWords(line, countFields(line))
	if _, err := parseSchedule(words); err != nil {
		return nil, "", err
	}

	command, _, _ := cutInput(rest)
	switch first, _ := cutWord(command); {
	case isMissing(command):
		return nil, "", errNoCommand
	case fieldLike.MatchString(first):
		return nil, "", fmt.Errorf("command: it begins with %.40q, which looks like one more field of the schedule; remove it", first)
	}
	return words, rest, nil
}

// parseSchedule is [cron.Parse] for the words of a line. Its error does not quote the whole schedule,
// because the words of a bad line may include a part of the command.
func parseSchedule(words []string) (cron.Schedule, error) {
	schedule, err := cron.Parse(strings.Join(words, " "), nil)
	return schedule, errors.Unwrap(err)
}

func isMissing(command string) bool { return command == "" || command[0] == '#' }

// countFields returns how many words at the start of a line are its schedule.
func countFields(line string) int {
	words, _ := cutWords(line, 7)
	switch {
	case len(words) > 0 && strings.EqualFold(words[0], "@every"):
		return 2
	case strings.HasPrefix(line, "@"):
		return 1
	case len(words) < 6:
		return 5
	}

	if len(words) == 7 && fieldLike.MatchString(words[6]) {
		if _, err := parseSchedule(words); err == nil || fieldLike.MatchString(words[5]) {
			return 7
		}
	}
	if fieldLike.MatchString(words[5]) {
		return 6
	}
	return 5
}

// cutWords splits text, which does not begin with white space, after at most count words.
func cutWords(text string, count int) (words []string, rest string) {
	for rest = text; rest != "" && len(words) < count; {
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

// cutInput splits text at its first unescaped % into the command and its standard input, as cron
// does. Each further unescaped % becomes a line break in the input.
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
