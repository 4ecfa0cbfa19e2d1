package shell

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	// wrappers are programs that execute their arguments.
	wrappers = []string{"sudo", "env", "exec", "nice", "nohup", "ionice", "chronic", "timeout", "flock", "npx"}

	// optionWithValue matches the common wrapper options that take the next argument as their value.
	optionWithValue = regexp.MustCompile(`^-[a-zA-Z]*[ugCD]$|^--(?:user|group|chdir|unset)$`)

	// scriptOption matches the option with which a shell or flock takes a script.
	scriptOption = regexp.MustCompile(`^-[a-z]*c$`)
)

// ScriptOf returns the script of a command such as "sh -c SCRIPT".
func ScriptOf(args []string) (script string, ok bool) {
	if last := len(args) - 1; last >= 2 && scriptOption.MatchString(args[last-1]) {
		return args[last], true
	}
	return "", false
}

// Unwrap returns the command that leading wrappers such as sudo and nice execute.
func Unwrap(args []string) []string {
	wantsLockFile := false
	for i := 0; i < len(args); i++ {
		arg := args[i]
		switch name := filepath.Base(arg); {
		case slices.Contains(wrappers, name):
			wantsLockFile = name == "flock"
		case optionWithValue.MatchString(arg):
			i++
		case strings.IndexAny(arg, "-0123456789") == 0 || strings.Contains(arg, "="): // an option, a number or a variable
		case wantsLockFile:
			wantsLockFile = false
		default:
			return args[i:]
		}
	}
	return nil
}
