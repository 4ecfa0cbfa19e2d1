package main

import (
	"regexp"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"highlander"
	"highlander/cmd/highlander/internal/cli"
)

// This file detects command lines that are valid as such, but would give a node another cluster or
// another id than its peers have. The node would then run a second copy unnoticed.

// checkSwallowedFlags refuses a flag whose value is the next flag, as in "--id $UNSET -- cmd".
func checkSwallowedFlags(cmd *cobra.Command) (err error) {
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		next, _, _ := strings.Cut(flag.Value.String(), "=") // what follows may have a password
		if err == nil && strings.HasPrefix(next, "--") {
			err = cli.UsageErrorf("--%s has no value: %q follows it; is a shell variable empty?", flag.Name, next)
		}
	})
	return err
}

// variableInID matches a variable that no shell has expanded, as in the exec form of a Dockerfile.
var variableInID = regexp.MustCompile(`\$[{(]|^\$\w|\W\$[A-Z]|\{\{.*}}`)

// checkID refuses an invalid id, and one that only looks like the id of the other nodes.
func checkID(cmd *cobra.Command, id string) error {
	if !cmd.Flags().Changed("id") {
		return cli.UsageErrorf("--id is missing; write it before the command, as in: %s --id ID -- COMMAND", cmd.CommandPath())
	}
	if err := highlander.ValidateID(id); err != nil {
		return cli.UsageErrorf("--id: %w", err)
	}

	invisible := func(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) }
	if trimmed := strings.TrimFunc(id, invisible); trimmed != id {
		return cli.UsageErrorf("--id %+q: it begins or ends with white space, and would be another id than %q", id, trimmed)
	}
	if len(id) > 2 && id[0] == id[len(id)-1] && (id[0] == '"' || id[0] == '\'') {
		return cli.UsageErrorf("--id %q: it includes the quotes, and would be another id than %q", id, id[1:len(id)-1])
	}
	if variableInID.MatchString(id) {
		return cli.UsageErrorf("--id %q: it has a variable that was not expanded", id)
	}
	return nil
}

// namesCluster matches a URL, and a connection string of PostgreSQL or MySQL.
var namesCluster = regexp.MustCompile(`://|\b(?:host|dbname)=|@(?:tcp|unix)\(`)

// checkLateCluster refuses "run --id ID COMMAND --cluster URL", where the command would get the
// flag, and the node would join the cluster of $HIGHLANDER_CLUSTER instead. A command may have a
// --cluster of its own: after "--", beside highlander's, or with a value that is no URL.
func checkLateCluster(cmd *cobra.Command, args []string) error {
	if cmd.ArgsLenAtDash() >= 0 || cmd.Flags().Changed("cluster") {
		return nil
	}
	for i, arg := range args {
		name, value, joined := strings.Cut(arg, "=")
		if name != "--cluster" {
			continue
		}
		if !joined && i+1 < len(args) {
			value = args[i+1]
		}
		if value == "" || namesCluster.MatchString(value) {
			return cli.UsageErrorf("--cluster comes after the command %q, which would get it; "+
				"write highlander's flags first, then --, as in: %s --id ID --cluster URL -- COMMAND", args[0], cmd.CommandPath())
		}
	}
	return nil
}
