package cronhost

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"highlander/cmd/highlander/internal/shell"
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
func pathInHome(line, home string) string {
	for _, command := range shell.Commands(line) {
		program, previous := "", ""
		for i, word := range command.Args {
			if i == 0 {
				program = filepath.Base(word.Text)
			}
			isPattern := slices.Contains(patternAfter, previous) || word.Text == "." && slices.Contains(textTools, program)
			if !isPattern && (i > 0 || strings.Contains(word.Text, "/")) {
				isPath := strings.ContainsAny(word.Text, "/.*") || slices.Contains(fileTools, program)
				if path := differingPath(patternOf(word), home, isPath); path != "" {
					return path
				}
			}
			if previous = word.Text; slices.Contains(elsewhereAfter, filepath.Base(previous)) {
				break
			}
		}
		if program == "cd" {
			break
		}
		for _, file := range command.Files {
			if path := differingPath(patternOf(file), home, true); path != "" {
				return path
			}
		}
	}
	return ""
}

// patternOf returns the glob pattern of the files that a word uses: its directory, if the rest varies. It returns ""
// for a pattern in quotes, which only the program reads.
func patternOf(word shell.Word) string {
	switch i := strings.IndexAny(word.Text, "*?$`"); {
	case i >= 0 && strings.Contains(word.Text[:i], "/"):
		return word.Text[:strings.LastIndex(word.Text[:i], "/")+1]
	case i >= 0 && word.IsLiteral:
		return ""
	}
	return word.Text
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
