package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"highlander"
	"highlander/gossip"
)

const forgetTimeout = 15 * time.Second

func newForgetCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "forget ID [flags]",
		Short: "Retire an id that is no longer meant to run",
		Long: `Forget removes an id and its history from "highlander status" and the page, which
otherwise report it as having no holder. Stop it on all nodes first. If the id runs
again later, its fencing tokens go on growing.`,
		Example: `  highlander forget old-mailer`,
		Args:    cobra.ExactArgs(1),
	}
	addClusterFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		id := args[0]
		if err := highlander.ValidateID(id); err != nil {
			return usageErrorf("%w", err)
		}
		return withCluster(cmd, func(ctx context.Context, c *cluster) error {
			if err := c.forget(ctx, id); err != nil {
				return err
			}
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s is forgotten\n", oneLine(id))
			return err
		})
	}
	return cmd
}

func (c *cluster) forget(ctx context.Context, id string) error {
	// The cluster checks this too. Asking first gives errors that say what to do.
	report, err := c.inspect(ctx)
	if err != nil {
		return err
	}
	status, listed := findID(report, id)
	if !listed {
		return fmt.Errorf(`the cluster does not know %q; "highlander status" lists its ids`, id)
	}
	if status.Holder.Node != "" {
		return fmt.Errorf("%q is held by %s; stop it on all nodes first", id, status.Holder.Node)
	}

	ctx, cancel := context.WithTimeoutCause(ctx, forgetTimeout, fmt.Errorf("no answer within %v", forgetTimeout))
	defer cancel()
	if c.server != nil {
		err = c.server.Forget(ctx, id)
	} else {
		err = gossip.Forget(ctx, c.gossip, id)
	}
	if err != nil {
		return plainError{err}
	}
	return nil
}
