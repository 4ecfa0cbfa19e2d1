package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"highlander"
	"highlander/gossip"
	"highlander/internal/nodename"
	"highlander/internal/retry"
)

const (
	statusWithin = 5 * time.Second // for an answer
	statusEvery  = time.Second     // with --watch

	movedWithin = 30 * time.Second      // for the child to stop, and the next one to start
	movedEvery  = 50 * time.Millisecond // how often to look
)

// withCluster calls use with the cluster that the user has named, until a signal.
func withCluster(cmd *cobra.Command, use func(context.Context, *cluster) error) error {
	c, err := clusterOf(cmd, quietLog)
	if err != nil {
		return err
	}
	if c.server != nil {
		defer c.server.Close()
	}
	return untilSignal(cmd.Context(), func(ctx context.Context) error { return use(ctx, c) })
}

func newStatusCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the members of the cluster, the ids and who holds them",
		Long: `Status prints the members of a cluster, the ids, their holders, the fencing tokens and
since when they are held. It takes no part in the cluster: it asks the server, or any
node of an embedded cluster for what its coordinator knows. NEXT is the node that has the id
next, "-" if nobody waits.`,
		Example: `  highlander status
  highlander status --json | jq -r '.holders[].node'
  highlander status --watch --cluster 'gossip://10.0.0.5:7946?key-file=/etc/highlander.key'
  highlander status --cluster postgres://monitor@db.internal/jobs`,
		Args: cobra.NoArgs,
	}
	addClusterFlag(cmd)
	asJSON := cmd.Flags().Bool("json", false, "print JSON")
	watch := cmd.Flags().Bool("watch", false, "go on, and print again when something changes")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return withCluster(cmd, func(ctx context.Context, c *cluster) error {
			shown := "nothing yet"
			for ok := true; ok; ok = *watch && retry.Sleep(ctx, statusEvery) {
				text, err := c.status(ctx, *asJSON)
				switch {
				case err != nil && !*watch:
					return err
				case ctx.Err() != nil || text == shown:
					continue
				case err != nil: // text is empty: this is said once
					fmt.Fprintf(cmd.ErrOrStderr(), "highlander: %s; trying again\n", oneLine(err.Error()))
				case *watch && term.IsTerminal(int(os.Stdout.Fd())):
					fmt.Print("\033[H\033[2J") // each table replaces the last one
				}
				shown = text
				if _, err := io.WriteString(cmd.OutOrStdout(), text); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return cmd
}

// view is what status shows.
type view struct {
	Server      string              `json:"server,omitempty"`      // gossip has none
	Coordinator string              `json:"coordinator,omitempty"` // gossip: the node that gives out the ids
	Expect      int                 `json:"expect,omitempty"`      // gossip: how many members there should be
	Members     []highlander.Member `json:"members"`
	Holders     []highlander.Holder `json:"holders"`
}

// look returns what the cluster looks like now, without taking part in it.
func (c *cluster) look(ctx context.Context) (view, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, statusWithin, fmt.Errorf("no answer within %v", statusWithin))
	defer cancel()
	if c.server == nil {
		seen, err := gossip.Look(ctx, c.gossip)
		if err != nil {
			return view{}, fmt.Errorf("no node of the cluster answers at %s: %w", c.places(), plainError{err})
		}
		return view{Coordinator: seen.Coordinator, Expect: c.gossip.Expect, Members: seen.Members, Holders: seen.Holders}, nil
	}
	v := view{Server: withoutSecrets(c.url)}
	var err error
	if v.Members, err = c.server.Members(ctx); err == nil {
		v.Holders, err = c.server.Holders(ctx)
	}
	if err != nil {
		return view{}, fmt.Errorf("%s: %w", v.Server, plainError{err})
	}
	return v, nil
}

// places returns the addresses at which look asks for nodes, for an error.
func (c *cluster) places() string {
	named := append(slices.Clip(c.gossip.Join), c.gossip.Bind)
	return cmp.Or(strings.Trim(strings.Join(named, ", "), ", "), "127.0.0.1:7946 to 7977")
}

// status returns what the cluster looks like now, as a line of JSON or as tables.
func (c *cluster) status(ctx context.Context, asJSON bool) (string, error) {
	v, err := c.look(ctx)
	if err != nil {
		return "", err
	}
	if asJSON {
		// An empty list is not null.
		v.Members, v.Holders = append([]highlander.Member{}, v.Members...), append([]highlander.Holder{}, v.Holders...)
		text, err := json.Marshal(v)
		return string(text) + "\n", err
	}
	var text strings.Builder
	t := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	count, where := strconv.Itoa(len(v.Members)), "SINCE"
	if v.Server != "" {
		fmt.Fprintln(t, oneLine(v.Server))
	} else {
		fmt.Fprintln(t, "coordinator:", oneLine(v.Coordinator))
		where = "ADDRESS"
	}
	if v.Expect > 0 {
		count += fmt.Sprintf(" of %d", v.Expect)
	}
	fmt.Fprintf(t, "\nMEMBERS (%s)\t%s\tRELEASE\n", count, where)
	for _, m := range v.Members {
		fmt.Fprintf(t, "%s\t%s\t%s\n", oneLine(m.Node), cmp.Or(m.Addr, m.Since.Local().Format(time.DateTime)), oneLine(cmp.Or(m.Release, "-")))
	}
	fmt.Fprintf(t, "\nID (%d)\tHOLDER\tTOKEN\tSINCE\tNEXT\tMETA\n", len(v.Holders))
	for _, h := range v.Holders {
		fmt.Fprintf(t, "%s\t%s\t%d\t%s\t%s\t%s\n", oneLine(h.ID), oneLine(h.Node), h.Token, h.Since.Local().Format(time.DateTime), oneLine(cmp.Or(h.Next, "-")), oneLine(h.Meta))
	}
	err = t.Flush()
	return text.String(), err
}

func newMoveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "move ID [flags]",
		Short: "Have another node run a child, as for maintenance",
		Long: `Move asks the node that runs a child to stop it, and to let another node start it:
the one that "highlander status" shows as NEXT, or the one that --to names. It returns
when the child runs there. The node that ran it waits for its turn again.`,
		Example: `  highlander move mailer
  highlander move mailer --to work-2`,
		Args: cobra.ExactArgs(1),
	}
	addClusterFlag(cmd)
	to := cmd.Flags().String("to", "", "the node that is to run it: its name, or the part before #")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return withCluster(cmd, func(ctx context.Context, c *cluster) error {
			ctx, cancel := context.WithTimeout(ctx, movedWithin)
			defer cancel()
			holder, err := c.moveAway(ctx, args[0], *to)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s runs on %s\n", oneLine(args[0]), oneLine(holder))
			return err
		})
	}
	return cmd
}

// moveAway moves an id, and returns the node that has it then.
func (c *cluster) moveAway(ctx context.Context, id, to string) (string, error) {
	before, err := c.holder(ctx, id)
	if err != nil {
		return "", err
	}
	if before.Node == "" {
		return "", fmt.Errorf("no node runs %q", id)
	}
	if to != "" && nodename.Is(before.Node, to) {
		return before.Node, nil
	}
	if err := c.move(ctx, id, to); err != nil {
		return "", plainError{err}
	}
	for {
		now, err := c.holder(ctx, id)
		if err == nil && now.Node != "" && now.Node != before.Node {
			if to != "" && !nodename.Is(now.Node, to) {
				return "", fmt.Errorf("%q runs on %s now: %s does not wait for it", id, now.Node, to)
			}
			return now.Node, nil
		}
		if !retry.Sleep(ctx, movedEvery) {
			return "", cmp.Or(err, fmt.Errorf("%q is still on %s after %v: it moves when its child has stopped; a node whose child is done keeps the id", id, before.Node, movedWithin))
		}
	}
}

// move asks the holder of an id to give it to another node.
func (c *cluster) move(ctx context.Context, id, to string) error {
	if c.server != nil {
		return c.server.Move(ctx, id, to)
	}
	return gossip.Move(ctx, c.gossip, id, to)
}

func (c *cluster) holder(ctx context.Context, id string) (highlander.Holder, error) {
	v, err := c.look(ctx)
	if i := slices.IndexFunc(v.Holders, func(h highlander.Holder) bool { return h.ID == id }); i >= 0 {
		return v.Holders[i], err
	}
	return highlander.Holder{}, err
}
