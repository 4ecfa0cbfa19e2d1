// Package daemonclient warns about commands that use a client, such as systemctl or docker, to ask another
// process to run a unit or a container. The unit or container is not a descendant of the command, so it keeps
// running when the command is killed.
//
// The package does not read script files. It does not parse the options of the clients either, so an argument
// in any position can be taken for the subcommand.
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

	// optionWithValue matches the common wrapper options that take the next argument as their value.
	optionWithValue = regexp.MustCompile(`^-[a-zA-Z]*[ugCD]$|^--(?:user|group|chdir|unset)$`)

	// shellToken matches a word of a shell command, with its quotes and substitutions, or an operator that ends a
	// command.
	shellToken = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\$\([^)]*\)|[^\s;&|()])+|[;&|()]`)
)

// WarnOfWorker warns if the command of a worker starts a unit or a container.
func WarnOfWorker(log *slog.Logger, args []string) {
	if client, verbAndArgs := find(args); verbAndArgs != nil {
		if client == "pm2" { // even with --no-daemon, pm2 passes the program to a PM2 daemon if one is running
			log = log.With("hint", "use pm2-runtime instead")
		}
		log.Warn("the command starts a unit or container that can outlive the lease and run twice; "+
			"run highlander inside the unit or container", "program", client)
	}
}

// JobWarning is the warning about a job for which [OutlivesStop] is true.
const JobWarning = "a time-out or a stop ends only the client, and the work goes on in its container beside the next run; " +
	`use "docker run --init", or "timeout" inside the container`

// OutlivesStop reports whether the command of a job runs its work in a container, and uses neither of the
// remedies that [JobWarning] suggests. It returns false for a job such as "systemctl restart nginx" or "docker
// compose up -d", whose work is meant to outlive the command.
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

// leadingOptions returns the options of a subcommand, but not the options of the program in the container. Any
// option may take a value, so the list ends at the first word that is not an option and does not follow an
// option.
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

// splitScript splits a shell command line into commands, and each command into words.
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

// find returns the client that a command uses to start work, and the client's arguments, beginning with the
// subcommand. It returns "" and nil if the command does not start work through a client.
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
