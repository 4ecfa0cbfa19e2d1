package main

import (
	"log/slog"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	// daemonClients are the programs that have another process run a unit or a container. That work
	// is no descendant of the command, so it survives when the command is killed.
	daemonClients = []string{"systemctl", "docker", "docker-compose", "podman", "podman-compose"}

	// startVerbs are the subcommands with which these programs start work. With another subcommand,
	// such as "docker events", the client itself is the work.
	startVerbs = []string{"start", "restart", "run", "exec", "up"}

	// optionWithValue matches the usual options of sudo and env whose value is the next argument.
	optionWithValue = regexp.MustCompile(`^-[a-zA-Z]*[ugCD]$|^--(?:user|group|chdir|unset)$`)
)

// warnOfDaemonClient warns if a command starts a unit or a container with systemctl, docker or podman.
// It does not look into scripts. It does not know the options of these programs either, so it takes
// any argument for the subcommand.
func warnOfDaemonClient(log *slog.Logger, args []string) {
	args = withoutWrappers(args)
	if len(args) == 0 {
		return
	}
	program := filepath.Base(args[0])
	startsWork := slices.ContainsFunc(args[1:], func(arg string) bool { return slices.Contains(startVerbs, arg) })
	if slices.Contains(daemonClients, program) && startsWork {
		log.Warn("the command starts a unit or container that can outlive the lease and run twice; "+
			"run highlander inside the unit or container", "program", program)
	}
}

// withoutWrappers returns the command that a leading sudo or env executes.
func withoutWrappers(args []string) []string {
	for i := 0; i < len(args); i++ {
		arg := args[i]
		switch name := filepath.Base(arg); {
		case name == "sudo" || name == "env":
		case optionWithValue.MatchString(arg):
			i++
		case strings.HasPrefix(arg, "-") || strings.Contains(arg, "="): // an option or a variable
		default:
			return args[i:]
		}
	}
	return nil
}
