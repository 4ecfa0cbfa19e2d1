package crontab

import (
	"regexp"
	"slices"
	"strings"
	"sync"

	"highlander/internal/cronline"
	"highlander/internal/safeerr"
)

// ellipsis stands for a part of a command that is left out.
const ellipsis = "…"

// omission is a kind of detail that a long command can do without.
type omission struct {
	pattern     *regexp.Regexp
	replacement string
}

// omissions has the least important details first. The patterns only approximate the syntax of the
// shell, which is enough for text that is never run.
var omissions = sync.OnceValue(func() []omission {
	const (
		// A word may have spaces in a substitution or in double quotes.
		word = `(?:\$\([^)]*\)|` + "`[^`]*`" + `|"[^"]*"|[^\s;&|<>()'"])+`
		// The start of a command, also within the script of sh -c. It is the first group.
		start = `(^|[;&|(] ?|c ['"]|` + ellipsis + ` )`

		setup   = `(?:cd|source|\.|export|set|umask|sleep|test|\[|mkdir)(?: ` + word + `)* ?(?:&&|;) ?`
		options = `(?: -\S+| \d+[smhd]?\b)*`
		wrapper = `(?:(?:flock|setlock)` + options + ` \S+(?: -c)?|sudo(?: -u \S+| -\S+)*|(?:nice|ionice|timeout|nohup|chronic|env)` + options +
			`|(?:ba|z)?sh(?: -\S+)* -l?c) `
		variable = `\w+=` + word + ` `
	)
	omit := func(pattern, replacement string) omission { return omission{regexp.MustCompile(pattern), replacement} }
	return []omission{
		omit(`(?:(?: [\d&]| )?>>?&? ?`+word+`)+`, " "+ellipsis),
		omit(start+`(?:`+setup+`)+`, "${1}"+ellipsis+" "),
		omit(start+`(?:`+variable+`)+`, "${1}"+ellipsis+" "),
		omit(`(^|[ '"])[\w.~/${}-]*/s?bin/(\w)`, "${1}${2}"),
		omit(start+`(?:['"]?(?:`+wrapper+`|`+variable+`))+`, "${1}"+ellipsis+" "),
		omit(`(^|[ ='"]|://[^/ ]+/)(?:[\pL\d_.~${}-]*/){2,}([^/\s'"])`, "${1}"+ellipsis+"/${2}"),
	}
})

// shorten makes a command fit into a [cronline.Source]. It leaves out as many kinds of details as
// that takes, and then arguments. The words of the command must be separated by single spaces.
func shorten(command string) string {
	for _, o := range omissions() {
		if len(command) <= cronline.MaxCommandLen {
			break
		}
		command = strings.Join(strings.Fields(o.pattern.ReplaceAllString(command, o.replacement)), " ")
		for strings.Contains(command, ellipsis+" "+ellipsis) {
			command = strings.ReplaceAll(command, ellipsis+" "+ellipsis, ellipsis)
		}
	}
	return safeerr.Line(cutArguments(command), cronline.MaxCommandLen)
}

// cutArguments keeps the first words of a command that is too long. The result is still too long
// if the name of the program is.
func cutArguments(command string) string {
	if len(command) <= cronline.MaxCommandLen {
		return command
	}

	// The last word is often what tells two lines apart: a URL, a database, a task.
	words, end := strings.Fields(strings.TrimSuffix(command, " "+ellipsis)), " "+ellipsis
	last := words[len(words)-1]
	isOneProgram := !slices.ContainsFunc(words, func(w string) bool { return w == "|" || w == "&&" || w == "||" || strings.HasSuffix(w, ";") })
	if isOneProgram && last[0] != '-' && len(last) <= cronline.MaxCommandLen*2/3 {
		end += " " + last
	}

	for n := len(words); n > 0; n-- {
		head := strings.TrimSuffix(strings.Join(words[:n], " "), " "+ellipsis)
		if head != ellipsis && len(head)+len(end) <= cronline.MaxCommandLen {
			return head + end
		}
	}
	return command
}
