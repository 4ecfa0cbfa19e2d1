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

// MissingProgram returns a program of a shell command that is certainly missing or not executable, or "". It looks
// only at the first pipeline, after any early exit and change of directory. path is the command's PATH.
// isInWorkDir says that the command starts in highlander's directory, so that a relative path can be checked.
func MissingProgram(command, path string, isInWorkDir bool) string {
	pipelines := shell.Pipelines(command)
	runs := func(i int, program string) bool {
		return len(pipelines) > i+1 && slices.Index(pipelines[i][0].Texts(), program) == 0
	}
	if runs(1, "exit") { // as in: [ $HIGHLANDER_STATE = warning ] && exit 0; mail
		pipelines = pipelines[2:]
	}
	if runs(0, "cd") {
		pipelines, isInWorkDir = pipelines[1:], false
	}
	if len(pipelines) == 0 {
		return ""
	}

	isMissing := func(program string) bool {
		switch {
		case strings.Contains(program, "/"):
			return (filepath.IsAbs(program) || isInWorkDir) && !isExecutable(program)
		case slices.Contains(builtins, program), path == "":
			return false
		}
		return !slices.ContainsFunc(filepath.SplitList(path), func(dir string) bool { return isExecutable(filepath.Join(dir, program)) })
	}
	for _, c := range pipelines[0] {
		if len(c.Args) > 0 && c.Args[0].IsLiteral && !slices.Contains(c.Variables, "PATH") && isMissing(c.Args[0].Text) {
			return c.Args[0].Text
		}
	}
	return ""
}

func isExecutable(file string) bool { return lookPath(file) == nil }

func lookPath(file string) error {
	workdir.Follow(file)
	_, err := exec.LookPath(file)
	return err
}
