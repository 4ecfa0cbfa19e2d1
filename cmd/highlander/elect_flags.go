package main

import (
	"cmp"
	"time"

	"github.com/spf13/cobra"

	"highlander/cmd/highlander/internal/cli"
)

// standbyCheckInterval is how often a sidecar that does not lead checks the health of its program.
const standbyCheckInterval = time.Second

// electFlags is the command line of "highlander elect".
type electFlags struct {
	nodeFlags

	checks checkFlags

	events string
}

func addElectFlags(cmd *cobra.Command) *electFlags {
	f := new(electFlags)
	set := cmd.Flags()

	set.StringVar(&f.id, "id", "", "one of the nodes with the same id leads (required)")
	addClusterFlag(cmd)
	set.StringVar(&f.http, "http", "", "serve /leader, a page of the cluster, /metrics, /healthz, /readyz and /holder at this address: 4040 for loopback, :4040 for all addresses")
	f.addService(set)

	f.checks.add(set, "the program", "only a healthy program leads")
	f.placement.add(set)

	set.StringVar(&f.events, "events", "", eventsUsage)
	f.log.add(set)
	return f
}

// parse validates the flags. Its errors are usage errors.
func (f *electFlags) parse(cmd *cobra.Command, args []string) error {
	set := cmd.Flags()
	if (set.Changed("health-url") || set.Changed("health-cmd")) && !set.Changed("only-if-interval") {
		f.checks.OnlyIf.Interval = standbyCheckInterval // see [node.Checks.RequireHealth]
	}

	return cmp.Or(
		checkSwallowedFlags(cmd),
		f.checkPurpose(cmd, args),
		checkID(cmd, f.id),
		f.log.check(),
		checkNotNegative(set),
		f.checks.parse(set),
		f.placement.parse(set),
	)
}

func (f *electFlags) checkPurpose(cmd *cobra.Command, args []string) error {
	const example = "as in: highlander elect --id ID --http 4040"
	switch {
	case len(args) > 0:
		return cli.UsageErrorf("elect takes no command, but got %q; to run one on the holder, use highlander run", args[0])
	case !cmd.Flags().Changed("id"):
		return cli.UsageErrorf("--id is missing; write it %s", example)
	case f.http == "" && !cmd.Flags().Changed("service"):
		return cli.UsageErrorf("--http is missing, so no program could ask who leads; write it %s", example)
	}
	return nil
}
