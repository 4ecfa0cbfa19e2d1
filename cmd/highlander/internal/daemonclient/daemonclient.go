// Package daemonclient warns of commands that have another process run a unit or a container. That work
// is no descendant of the command, so it survives when the command is killed.
//
// The package does not look into script files. It does not know the options of the clients either, so it
// takes any argument for the subcommand.
package daemonclient

import (
	"log/slog"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	clients = []string{"systemctl", "docker", "docker-compose", "podman", "podman-compose", "pm2"}

	// startVerbs are the subcommands with which the clients start work. With another subcommand,
	// such as "docker events", the client itself is the work.
	startVerbs = []string{"start", "restart", "run", "exec", "up"}

	// wrappers are programs and shell words that execute their arguments.
	wrappers = []string{"sudo", "env", "exec", "nice", "nohup", "ionice", "chronic", "timeout", "flock", "npx", "if", "then", "else", "do", "{"}

	// optionWithValue matches the usual options of the wrappers whose value is the next argument.
	optionWithValue = regexp.MustCompile(`^-[a-zA-Z]*[ugCD]$|^--(?:user|group|chdir|unset)$`)

	// shellToken matches a word of a shell command, with its quotes and substitutions, or an operator that ends a
	// command.
	shellToken = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\$\([^)]*\)|[^\s;&|()])+|[;&|()]`)
)

// WarnOfWorker warns if the command of a worker starts a unit or a container.
func WarnOfWorker(log *slog.Logger, args []string) {
	if client, verbAndArgs := find(args); verbAndArgs != nil {
		if client == "pm2" { // even with --no-daemon, it hands the program to a PM2 that is already running
			log = log.With("hint", "use pm2-runtime instead")
		}
		log.Warn("the command starts a unit or container that can outlive the lease and run twice; "+
			"run highlander inside the unit or container", "program", client)
	}
}

// JobWarning is the warning about a job for which [OutlivesStop] is true.
const JobWarning = "a time-out or a stop ends only the client, and the work goes on in its container beside the next run; " +
	`use "docker run --init", or "timeout" inside the container`

// OutlivesStop reports whether the command of a job runs its work in a container, without a remedy of
// [JobWarning]. A job such as "systemctl restart nginx" or "docker compose up -d" does not count, since
// it is meant to leave its work behind.
func OutlivesStop(args []string) bool {
	if _, verbAndArgs := find(args); verbAndArgs != nil {
		hasRemedy := slices.ContainsFunc(leadingOptions(verbAndArgs), harmlessOption.MatchString) ||
			timeoutCall.MatchString(strings.Join(verbAndArgs, " "))
		return (verbAndArgs[0] == "run" || verbAndArgs[0] == "exec") && !hasRemedy
	}
	if last := len(args) - 1; last >= 2 && scriptOption.MatchString(args[last-1]) {
		return slices.ContainsFunc(splitScript(unquote(args[last])), OutlivesStop)
	}
	return false
}

var (
	// harmlessOption matches --init and --detach.
	harmlessOption = regexp.MustCompile(`^(?:--init(?:=true)?|--detach|-[it]*d[it]*)$`)

	// timeoutCall matches a call of timeout, also in a script for the container's shell.
	timeoutCall = regexp.MustCompile(`[\s/'";&]timeout\s`)

	// scriptOption matches the option with which a shell or flock takes a script.
	scriptOption = regexp.MustCompile(`^-[a-z]*c$`)
)

// leadingOptions returns the options of a subcommand, without those of the container's program. Any option
// may have a value, so they end at the second word in a row that is no option.
func leadingOptions(verbAndArgs []string) []string {
	end := 1
	for end < len(verbAndArgs) && (strings.HasPrefix(verbAndArgs[end], "-") || strings.HasPrefix(verbAndArgs[end-1], "-")) {
		end++
	}
	return verbAndArgs[1:end]
}

// unquote removes the quotes from a word that consists of one quoted string.
func unquote(word string) string {
	if len(word) >= 2 && strings.ContainsAny(word[:1], `'"`) && strings.IndexByte(word[1:], word[0]) == len(word)-2 {
		return word[1 : len(word)-1]
	}
	return word
}

// splitScript returns the words of each command in a line for the shell.
func splitScript(script string) [][]string {
	commands := [][]string{nil}
	for _, token := range shellToken.FindAllString(script, -1) {
		switch {
		case token[0] == '#':
			return commands
		case strings.Contains(";&|()", token):
			commands = append(commands, nil)
		default:
			commands[len(commands)-1] = append(commands[len(commands)-1], token)
		}
	}
	return commands
}

// find returns the client with which a command starts work, and its arguments from the subcommand on.
// They are nil if the command does not start work.
func find(args []string) (client string, verbAndArgs []string) {
	args = withoutWrappers(args)
	verb := slices.IndexFunc(args, func(arg string) bool { return slices.Contains(startVerbs, arg) })
	if verb < 0 || !slices.Contains(clients, filepath.Base(args[0])) {
		return "", nil
	}
	return filepath.Base(args[0]), args[verb:]
}

// withoutWrappers returns the command that the leading wrappers execute.
func withoutWrappers(args []string) []string {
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
