package cronhost

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"highlander/cmd/highlander/internal/shell"
	"highlander/cmd/highlander/internal/workdir"
)

var builtins = strings.Fields(`. : alias builtin cd command echo eval exec exit false hash kill printf pwd read set shopt source test
	trap true type ulimit umask unset wait`)

// MissingProgram returns the first program of a shell command, after any change of directory, and whether it is
// certainly missing or not executable. path is the command's PATH.
func MissingProgram(command, path string) (program string, missing bool) {
	commands := shell.Commands(command)
	if len(commands) > 1 && len(commands[0].Args) == 2 && commands[0].Args[0].Text == "cd" {
		commands = commands[1:]
	}
	if len(commands) == 0 || len(commands[0].Args) == 0 {
		return "", false
	}
	first := commands[0]
	if !first.Args[0].IsLiteral || slices.Contains(first.Variables, "PATH") {
		return "", false
	}

	program = first.Args[0].Text
	switch {
	case strings.HasPrefix(program, "/"):
		return program, !isExecutable(program)
	case strings.Contains(program, "/"), slices.Contains(builtins, program), path == "":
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
