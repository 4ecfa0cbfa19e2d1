package main

import (
	"log/slog"
	"os"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"highlander/cmd/highlander/internal/cli"
)

// This file detects a URL that the shell has cut at an unquoted '&'. The shell runs what comes
// before it in the background, and takes the next parameter for the assignment of a variable.

const quoteRemedy = "put the whole URL in quotes"

// checkCutFlag explains "run --cluster URL?a=1&b=2 -- COMMAND", of which highlander gets no command.
func checkCutFlag(cmd *cobra.Command, args []string) error {
	if len(args) > 0 || cmd.ArgsLenAtDash() >= 0 || !strings.Contains(cmd.Flags().Lookup("cluster").Value.String(), "?") {
		return nil
	}
	return cli.UsageErrorf("the command is missing; write it after --, and if the shell has cut --cluster at an '&', %s", quoteRemedy)
}

// leftOverParam matches a variable of the environment that looks like the last parameter of a URL.
// An absolute prefix is more likely that of a build.
var leftOverParam = regexp.MustCompile(`^(?:(?:ttl|poll|patience)=\d+m?[sm]$|(?:expect|replicas)=\d+$|prefix=[^/]|(?:join|label|schema|sslmode)=.)`)

// warnOfCutVariable warns of "HIGHLANDER_CLUSTER=URL?a=1&b=2 highlander", which gets the variable b
// and no cluster. It does not refuse that: the variable may be the program's own.
func warnOfCutVariable(log *slog.Logger) {
	for _, variable := range os.Environ() {
		if leftOverParam.MatchString(variable) {
			name, _, _ := strings.Cut(variable, "=")
			log.Warn("no cluster is configured, but a variable looks like a parameter of its URL; if the shell has cut the URL at an '&', "+quoteRemedy, "variable", name)
			return
		}
	}
}
