package safeerr

import "strings"

// bashReports each capture the part of a line in which bash quotes a command. The words are not fixed,
// because bash translates them.
var bashReports = compileOnce(
	// bash: line 1: 12345 Killed                  ./dump -pSECRET
	`^\S+: \pL+ \d+ ?: [ \d]{4}\d+ ([^\s\d\p{Ll}].*)`,
	// A further process of that pipeline.
	`^ {5}[ \d]{4}\d+ [^\s\d\p{Ll}|][^|]*\| (.*)`,
	// bash: -c: line 1: `./dump -pSECRET (', after a syntax error.
	"^\\S+: (?:\\S+: )?\\pL+ \\d+ ?: [`«] ?(.*?) ?['»]\\s*$",
)

// hideBashQuotes reduces each command that bash has quoted in text to what [Command] shows.
func hideBashQuotes(text string) string {
	if !strings.Contains(text, ": ") && !strings.Contains(text, "| ") { // the patterns are slower
		return text
	}
	var shown strings.Builder
	for line := range strings.Lines(text) {
		for _, pattern := range bashReports() {
			if match := pattern.FindStringSubmatchIndex(line); match != nil {
				line = line[:match[2]] + Command(line[match[2]:match[3]]) + line[match[3]:]
			}
		}
		shown.WriteString(line)
	}
	return shown.String()
}
