package main

import (
	"time"

	"github.com/spf13/cobra"

	"highlander/cmd/highlander/internal/cli/help"
	"highlander/cmd/highlander/internal/node"
)

const (
	// serveBackoff is the default of --backoff for a worker.
	serveBackoff = 30 * time.Second

	// serveMinRunTime tells a worker that cannot start from one that exits to be renewed, as many do
	// after some number of tasks.
	serveMinRunTime = 10 * time.Second
)

func newServeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "serve --id ID [flags] -- COMMAND [ARG...]",
		Short: "Keep a worker running on one host at a time",
		Example: `  # On every host (without a database, see "highlander help clusters"):
  highlander serve --id mailer --cluster postgres://app@db/app \
    --notify 'curl -fsS --data-raw "$HIGHLANDER_MESSAGE" https://ntfy.example' \
    -- /usr/bin/mailer

  # Without a database, on the hosts h1, h2 and h3. "highlander help clusters"
  # says how to make the key, and which ports to open.
  highlander serve --id mailer \
    --cluster 'gossip://:7946?join=h1,h2,h3&key-file=app.key&quorum=2&ports=8' \
    -- /usr/bin/mailer

  # To try it, in two terminals:
  highlander serve --id hello --cluster gossip:// \
    -- sh -c 'while :; do date; sleep 1; done'`,
		Long: `The command is restarted whenever it exits. An exit within ` + serveMinRunTime.String() + ` of the start counts
as a failure, even with code 0. If the command keeps failing, the hosts try it in
turn, with growing pauses. "highlander status", with the same cluster URL, shows
where it runs and why it fails. For a command that is meant to end, use
"highlander run".

` + notifyHelp + "\n\n" + commandHelp,
		Annotations: help.UsualFlags("id", "cluster", "notify", "health-url", "shutdown"),
	}
	addRunFlags(cmd, node.RunConfig{Restart: node.RestartAlways, Backoff: serveBackoff, MinRunTime: serveMinRunTime})
	for _, name := range []string{"when-done", "wait", "conflict-exit-code", "stop-exit-code"} {
		cmd.Flags().Lookup(name).Hidden = true // only a command that is meant to end needs them
	}
	return cmd
}
