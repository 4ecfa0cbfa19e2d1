package cronhost

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"highlander/cmd/highlander/internal/workdir"
)

var (
	// firstProgram skips a change of directory and simple variables. It does not match a word that
	// the shell would expand.
	firstProgram = regexp.MustCompile(`^(?:cd\s+[^\s;&]+\s*(?:&&|;)\s*)?((?:\w+=[^\s"'$\\(;&|\x60]*\s+)*)([\w/][\w/.+-]*)(?:$|[\s;&|<>])`)

	builtins = strings.Fields(`alias builtin case cd command declare echo eval exec exit export false for function
		if kill let printf pwd read set shopt source test time trap true type ulimit umask unset until wait while`)
)

// MissingProgram returns the first program of a shell command, and whether it is certainly missing
// or not executable. path is the command's PATH.
func MissingProgram(command, path string) (program string, missing bool) {
	m := firstProgram.FindStringSubmatch(command)
	if m == nil || strings.Contains(m[1], "PATH=") {
		return "", false
	}

	program = m[2]
	switch {
	case strings.HasPrefix(program, "/"):
		return program, !isExecutable(program)
	case strings.Contains(program, "/"), slices.Contains(builtins, program), strings.Trim(program, "0123456789") == "", path == "":
		return program, false
	}
	return program, !slices.ContainsFunc(filepath.SplitList(path), func(dir string) bool { return isExecutable(filepath.Join(dir, program)) })
}

func isExecutable(file string) bool { return lookPath(file) == nil }

func lookPath(file string) error {
	workdir.Follow(file)
	_, err := exec.LookPath(file)
	return err
}
