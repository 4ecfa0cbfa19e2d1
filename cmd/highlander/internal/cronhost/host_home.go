package cronhost

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"highlander/cmd/highlander/internal/workdir"
	"highlander/internal/base/safeerr"
	"highlander/internal/crontab"
)

// checkWorkDir refuses a line that may be written for either directory: cron starts it in the home, and
// highlander, like supercronic, in its own. In the wrong one, "find tmp -delete" destroys other files.
func checkWorkDir(entry crontab.Entry) error {
	home := ownHome()
	if entry.User != "" || entry.Getenv("HOME") != "" || home == "/" { // a container gives / to a user without a home
		return nil
	}
	path := pathInHome(entry.Command, home)
	if path == "" {
		return nil
	}
	return fmt.Errorf("line %d: %q exists in %s, where cron would start the job, but highlander starts it in %s; write HOME=%[3]s above the line, or begin the command with: cd %[4]s &&",
		entry.Line, safeerr.Line(path, 80), home, workdir.Name())
}

var (
	// shellToken matches a word, or operators such as && and >>.
	shellToken = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\\.|[^\s;&|()<>'"])+|[;&|()]+|[<>]+`)

	// fileTools have no subcommands. After another program, a plain word need not be a path, as in "restic backup".
	fileTools = strings.Fields("cat cd cp find gzip mkdir mv rm rsync tar touch")

	// The rest of a command after one of elsewhereAfter is not about this directory, and the word after
	// one of patternAfter is not a path. Nor is the "." of one of textTools.
	elsewhereAfter = strings.Fields("-C docker kubectl podman ssh")
	patternAfter   = strings.Fields("--exclude -iname -name -path")
	textTools      = strings.Fields("cut grep jq tr yq")
)

// pathInHome returns the first relative path of a shell command that leads to one file from the home, and to
// another or none from the working directory. It returns "" if there is no such path up to the first cd.
func pathInHome(command, home string) string {
	program, previous, isElsewhere := "", ";", false
	for _, word := range shellToken.FindAllString(command, -1) {
		if word[0] == '#' {
			break
		}
		isProgram := strings.ContainsAny(previous[:1], ";&|(")
		if isProgram {
			program, isElsewhere = filepath.Base(word), false
		}
		isRedirected := strings.ContainsAny(previous[:1], "<>")
		isPattern := slices.Contains(patternAfter, previous) || strings.Trim(word, `"'`) == "." && slices.Contains(textTools, program)
		isArgument := !isProgram && !isElsewhere && !isPattern
		if isArgument || isRedirected || isProgram && strings.Contains(word, "/") {
			isPath := strings.ContainsAny(word, "/.*") || slices.Contains(fileTools, program) || isRedirected
			if path := differingPath(patternOf(word), home, isPath); path != "" {
				return path
			}
		}
		if previous == "cd" {
			break
		}
		previous, isElsewhere = word, isElsewhere || slices.Contains(elsewhereAfter, filepath.Base(word))
	}
	return ""
}

// patternOf returns the glob pattern of the files that a word uses: its directory, if the rest varies.
func patternOf(word string) string {
	if i := strings.IndexAny(word, "*?$`"); i >= 0 && strings.Contains(word[:i], "/") {
		word = word[:strings.LastIndex(word[:i], "/")+1]
	}
	if strings.Contains(word, "*") { // with its quotes, the pattern of "find -name" matches nothing
		return word
	}
	return strings.Trim(word, `"'`)
}

// differingPath returns a relative path that matches pattern in the home, and is not the same file in the
// working directory. Unless isPath is set, it must exist in both.
func differingPath(pattern, home string, isPath bool) string {
	if pattern == "" || filepath.IsAbs(pattern) {
		return ""
	}
	matches, _ := filepath.Glob(filepath.Join(home, pattern)) // a word need not be a valid pattern
	for _, match := range matches {
		path, _ := filepath.Rel(home, match)     // match is built on home
		if path[0] == '.' && pattern[0] == '*' { // unlike Glob, a shell skips hidden files
			continue
		}
		there, errThere := os.Stat(match)
		workdir.Follow(path)
		here, errHere := os.Stat(path)
		if errThere == nil && (isPath || errHere == nil) && !os.SameFile(here, there) {
			return path
		}
	}
	return ""
}
