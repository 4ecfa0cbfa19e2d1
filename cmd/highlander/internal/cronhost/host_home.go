package cronhost

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"highlander/cmd/highlander/internal/shell"
	"highlander/cmd/highlander/internal/workdir"
	"highlander/internal/base/safeerr"
	"highlander/internal/base/shellword"
	"highlander/internal/crontab"
)

// checkWorkDir refuses a line that deletes by a relative path, and may be written for either directory: cron starts
// it in the home, and highlander, like supercronic, in its own. In the wrong one, "find tmp -delete" destroys other
// files. The verdict does not depend on what the directories contain, so a crontab that has started starts again.
func checkWorkDir(entry crontab.Entry) error {
	if entry.User != "" || entry.Getenv("HOME") != "" {
		return nil
	}
	path, home := deletedRelativePath(entry.Command), ownHome()
	if path == "" || home == "/" || isWorkDir(home) { // a container gives / to a user without a home
		return nil
	}
	cd := "cd " + strings.ReplaceAll(shellword.Quote(workdir.Name()), "%", `\%`)
	return crontab.Problem{Line: entry.Line, Text: fmt.Sprintf("it deletes by the relative path %q; cron would start it in %s, but highlander starts it in %s; "+
		"write HOME=%[2]s above the line, or begin the command with: %[4]s &&", safeerr.Line(path, 80), home, workdir.Name(), cd)}
}

// isWorkDir reports whether dir is highlander's directory, perhaps through a link such as /home.
func isWorkDir(dir string) bool {
	if filepath.Clean(dir) == workdir.Name() { // spares a home that hangs
		return true
	}
	named, _ := os.Stat(dir) // after an error, no file is the same
	own, _ := os.Stat(".")
	return os.SameFile(named, own)
}

// deletedRelativePath returns the first relative path by which a shell command deletes files, before it has
// changed to a definite directory. It returns "" if there is none.
func deletedRelativePath(line string) string {
	for _, pipeline := range shell.Pipelines(line) {
		feedsRm := slices.ContainsFunc(pipeline, func(c shell.Command) bool {
			args := shell.Unwrap(c.Texts())
			return len(args) > 0 && filepath.Base(args[0]) == "xargs" && slices.ContainsFunc(args, func(arg string) bool { return filepath.Base(arg) == "rm" })
		})
		for _, command := range pipeline {
			if script, ok := shell.ScriptOf(command.Texts()); ok && !runsElsewhere(command.Texts()) {
				if path := deletedRelativePath(script); path != "" {
					return path
				}
			}
			args := shell.Unwrap(command.Texts())
			if len(args) == 0 {
				continue
			}
			if args[0] == "cd" && !slices.ContainsFunc(operands(args[1:], nil), isRelative) {
				return ""
			}
			paths := deletedPaths(filepath.Base(args[0]), args[1:], feedsRm)
			if i := slices.IndexFunc(paths, isRelative); i >= 0 {
				return paths[i]
			}
		}
	}
	return ""
}

// runsElsewhere reports whether the script of a command is not for a shell in this directory, as with ssh or psql.
func runsElsewhere(args []string) bool {
	args = shell.Unwrap(args)
	return len(args) > 1 && !slices.Contains([]string{"sh", "bash", "dash", "ash", "ksh", "zsh"}, filepath.Base(args[0]))
}

var (
	findOption     = regexp.MustCompile(`^-(?:[HLP]|O\d)$`)
	findExpression = regexp.MustCompile(`^[-(!]`)

	// rsyncOptionWithValue matches the options of rsync that take the next argument as their value.
	rsyncOptionWithValue = regexp.MustCompile(`^-[a-zA-Z]*[efBMT]$|^--(?:(?:ex|in)clude|filter|rsh|suffix|bwlimit|port|chmod|chown|\w*timeout|max-delete|` +
		`[\w-]+-(?:from|file|path|dest|dir|size|format|level|choice))$`)
	remotePath = regexp.MustCompile(`^[^/]*:`)
)

// deletedPaths returns the paths that decide what a program deletes. feedsRm says that its output goes to "xargs rm".
func deletedPaths(program string, args []string, feedsRm bool) []string {
	hasOption := func(prefix string) bool {
		return slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, prefix) })
	}
	var paths []string
	switch {
	case program == "rm":
		return operands(args, nil)
	case program == "rsync" && hasOption("--del"): // a wrong source empties the destination
		return slices.DeleteFunc(operands(args, rsyncOptionWithValue), remotePath.MatchString)
	case program == "find" && (feedsRm || hasOption("-delete") || hasOption("-exec")):
		paths = slices.DeleteFunc(slices.Clone(args), findOption.MatchString)
		if end := slices.IndexFunc(paths, findExpression.MatchString); end >= 0 {
			paths = paths[:end]
		}
	case program == "ls" && feedsRm:
		paths = operands(args, nil)
	default:
		return nil
	}
	if len(paths) == 0 {
		return []string{"."}
	}
	return paths
}

// operands returns the arguments that are neither options nor their values. optionWithValue may be nil.
func operands(args []string, optionWithValue *regexp.Regexp) (found []string) {
	for i := 0; i < len(args); i++ {
		switch {
		case optionWithValue != nil && optionWithValue.MatchString(args[i]):
			i++
		case !strings.HasPrefix(args[i], "-"):
			found = append(found, args[i])
		}
	}
	return found
}

// isRelative reports whether a path is certainly relative. One that begins with an expansion may be absolute.
func isRelative(path string) bool { return path != "" && !strings.ContainsAny(path[:1], "/~$`") }
