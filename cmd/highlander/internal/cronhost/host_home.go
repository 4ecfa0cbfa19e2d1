package cronhost

import (
	"fmt"
	"math"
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
	isHomeless := home == "/" || home == "/nonexistent" // as in a container, or for the account of a service
	if path == "" || isHomeless || isWorkDir(home) {
		return nil
	}
	cd := "cd " + strings.ReplaceAll(shellword.Quote(workdir.Name()), "%", `\%`)
	return crontab.Problem{Line: entry.Line, Text: fmt.Sprintf("it deletes by the relative path %q, and cron would start it in another directory; "+
		"for cron's, write HOME=%s above the line; for highlander's, begin the command with: %s &&", safeerr.Line(path, 80), home, cd)}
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

// deletedRelativePath returns the first relative path by which a shell command deletes files while it has not
// changed to a definite directory. It returns "" if there is none.
func deletedRelativePath(line string) string {
	const never = math.MaxInt
	settledAt := never // the depth of the subshell that has changed to a definite directory
	named := map[string]bool{}
	for _, pipeline := range shell.Pipelines(line) {
		feedsRm := slices.ContainsFunc(pipeline, isXargsRm)
		for _, command := range pipeline {
			if command.Depth < settledAt {
				settledAt = never
			}
			all := command.Texts()
			args := shell.Unwrap(all)
			switch {
			case settledAt != never, len(args) == 0:
			case slices.ContainsFunc(all[:len(all)-len(args)], directoryOption.MatchString):
			case (args[0] == "cd" || args[0] == "pushd") && !slices.ContainsFunc(operands(args[1:], nil), isRelative):
				settledAt = command.Depth
			default:
				if path := deletedBy(all, feedsRm, named); path != "" {
					return path
				}
			}
			isTest := len(args) > 0 && (args[0] == "test" || args[0] == "[")
			for _, word := range slices.Concat(command.Args, command.Files) {
				if path := word.Text[strings.IndexByte(word.Text, '=')+1:]; !isTest && !strings.ContainsAny(path, "*?") { // also in --file=PATH
					named[filepath.Clean(path)] = true
				}
			}
		}
	}
	return ""
}

func isXargsRm(c shell.Command) bool {
	args := shell.Unwrap(c.Texts())
	return len(args) > 0 && filepath.Base(args[0]) == "xargs" && slices.ContainsFunc(args, func(arg string) bool { return filepath.Base(arg) == "rm" })
}

// deletedBy returns the first relative path by which one command deletes files, or "". named has the paths that
// the commands before it have used.
func deletedBy(command []string, feedsRm bool, named map[string]bool) string {
	args := shell.Unwrap(command)
	program := filepath.Base(args[0])
	if script, ok := shell.ScriptOf(command); ok && (len(args) == 1 || slices.Contains(shells, program)) { // not for ssh or psql
		return deletedRelativePath(script)
	}
	paths := deletedPaths(program, args[1:], feedsRm)
	if program == "rm" && !slices.ContainsFunc(args, recursiveOption.MatchString) {
		// The line cleans up after itself, as in "dump >a.sql && upload a.sql && rm a.sql", which works anywhere.
		paths = slices.DeleteFunc(paths, func(path string) bool { return named[filepath.Clean(path)] })
	}
	if i := slices.IndexFunc(paths, isRelative); i >= 0 {
		return paths[i]
	}
	return ""
}

var (
	shells = []string{"sh", "bash", "dash", "ash", "ksh", "zsh"}

	directoryOption = regexp.MustCompile(`^-(?:[CD]|iu?|-chdir.*|-login)$`) // of env and sudo
	recursiveOption = regexp.MustCompile(`^-[a-z]*[rR]|^--recursive$`)
	findOption      = regexp.MustCompile(`^-(?:[HLP]|O\d)$`)
	findExpression  = regexp.MustCompile(`^[-(!]`)

	// rsyncOptionWithValue matches the options of rsync whose value may look like a path.
	rsyncOptionWithValue = regexp.MustCompile(`^-[a-zA-Z]*[efT]$|^--(?:(?:ex|in)clude|filter|rsh|suffix|[\w-]+-(?:from|file|path|dest|dir))$`)
	remotePath           = regexp.MustCompile(`^[^/]*:`)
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
		// A plain word in front of the last source is probably the value of some other option.
		isValue := func(word string) bool {
			return !strings.ContainsAny(word, "/.*") && !slices.Contains(args[max(0, len(args)-2):], word)
		}
		return slices.DeleteFunc(operands(args, rsyncOptionWithValue), func(word string) bool { return isValue(word) || remotePath.MatchString(word) })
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
func isRelative(path string) bool { return path != "" && !strings.ContainsAny(path[:1], "/~$`{") }
