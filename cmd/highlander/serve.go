package main

import (
	"time"

	"github.com/spf13/cobra"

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
		Short: "Keep a worker running on one node of the cluster",
		Long: `Serve waits until this node holds the id and then keeps the command running. It
restarts the command whenever it exits. An exit within ` + serveMinRunTime.String() + ` of the start counts
as a failure, even with exit code 0. If the command keeps failing, another node
gets the id, and this node backs off before it tries again. The last lines of a
failed command's output appear in "highlander status" and are passed to
--notify, unless you set --private-output.

For a command that is meant to end, use "highlander run".

` + commandHelp,
		Example: `  highlander serve --id hello -- sh -c 'while :; do date; sleep 1; done'
  highlander serve --id mailer --cluster 'gossip://0.0.0.0:7946?join=h1,h2,h3&key-file=app.key&quorum=2&ports=8' -- /usr/bin/mailer
  highlander serve --id mailer --cluster postgres://mailer@db.internal/jobs -- /usr/bin/mailer
  highlander serve --id web --stop-signal QUIT --health-url http://localhost/ -- nginx -g 'daemon off;'`,
	}
	addRunFlags(cmd, node.RunConfig{Restart: node.RestartAlways, Backoff: serveBackoff, MinRunTime: serveMinRunTime})
	return cmd
}
