package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/internal/connect/httpserver"
	"highlander/internal/fleet"
	"highlander/ui"
)

// pageDemo is three nodes for the page of demo --ui.
type pageDemo struct {
	ids []string

	mu    sync.Mutex
	fleet *fleet.Fleet

	// reports is what each side of a netsplit last answered, by Node.State of its nodes. Only look
	// uses it, and ui.Page makes one call at a time.
	reports map[string]highlander.Report
}

// What the buttons of a node say.
const (
	actKill   = "kill -9"
	actFreeze = "freeze"
	actWake   = "wake"
	actCut    = "cut off"
	actHeal   = "heal"
)

// actions are the buttons of a node, by its state.
var actions = map[string][]string{
	"":           {actKill, actFreeze, actCut},
	fleet.Frozen: {actWake, actKill},
	fleet.CutOff: {actHeal, actKill},
}

var errNoNodeAnswers = errors.New("wake or heal a node first")

// PlayOnPage serves the page until ctx ends, and closes ln.
func PlayOnPage(ctx context.Context, ln net.Listener, allowHosts []string, out io.Writer) error {
	defer ln.Close()
	s := &pageDemo{
		ids:     []string{"mailer", "report", "cleanup"},
		fleet:   fleet.New(fleet.Setup{Schedules: map[string]string{"report": "@every 3s"}}),
		reports: map[string]highlander.Report{},
	}
	defer s.fleet.Close()
	fmt.Fprintln(out, "Starting three node processes on loopback ...")
	if err := s.begin(ctx); err != nil {
		return err
	}
	jobs := &cron.Client{Inspect: s.inspect, Send: s.send}
	page := ui.New(s.look, ui.Options{Title: "There can be only one", Jobs: jobs, Act: s.act, AllowHosts: allowHosts})
	defer page.Close()
	fmt.Fprintf(out, "Open http://%s/ and kill something. Ctrl-C ends it.\n", ln.Addr())
	return httpserver.Serve(ctx, ln, page, allowHosts)
}

// begin starts the nodes, and has each run one of the ids.
func (s *pageDemo) begin(ctx context.Context) error {
	if err := s.fleet.Fill(ctx, len(s.ids)); err != nil {
		return err
	}
	for i, id := range s.ids {
		holder := s.fleet.Nodes[i]
		s.fleet.Compete([]*fleet.Node{holder}, id)
		if _, err := s.fleet.AwaitHolder(ctx, id); err != nil {
			return err
		}
		s.fleet.Compete(s.fleet.Others(holder), id)
	}
	return nil
}

// sides returns a node of each side of a netsplit, by Node.State.
func (s *pageDemo) sides() map[string]highlander.Member {
	s.mu.Lock()
	defer s.mu.Unlock()

	sides := map[string]highlander.Member{}
	for _, n := range s.fleet.Nodes {
		sides[n.State] = n.Member
	}
	return sides
}

// inspect and send reach the nodes that are neither frozen nor cut off, for a [cron.Client].
func (s *pageDemo) inspect(ctx context.Context) (highlander.Report, error) {
	n, found := s.sides()[""]
	if !found {
		return highlander.Report{}, errNoNodeAnswers
	}
	return s.fleet.Inspect(ctx, n)
}

func (s *pageDemo) send(ctx context.Context, id, message string) error {
	n, found := s.sides()[""]
	if !found {
		return errNoNodeAnswers
	}
	return s.fleet.Send(ctx, n, id, message)
}

// look is a ui.Source. Each side of a netsplit is asked. The nodes come last: one that is
// killed meanwhile must be gone when the page says why its ids have moved.
func (s *pageDemo) look(ctx context.Context) (v ui.View, err error) {
	sides := s.sides()
	for _, state := range []string{"", fleet.CutOff} {
		if sides[state].Addr == "" {
			continue
		}
		within, cancel := context.WithTimeout(ctx, time.Second)
		report, err := s.fleet.Inspect(within, sides[state])
		cancel()
		if err == nil || state == fleet.CutOff { // else the coordinator is frozen; the other nodes will replace it
			s.reports[state] = report
		}
		for _, h := range ui.ViewOf(s.reports[state]).Holders {
			// Until they notice the split, both sides list the same holders.
			if !slices.ContainsFunc(v.Holders, func(o highlander.Holder) bool { return o.ID == h.ID && o.Node == h.Node }) {
				v.Holders = append(v.Holders, h)
			}
		}
	}
	// The page is to describe the changes from the view, which has both sides and the exact
	// gaps. The history of one side would call a node that is cut off dead.
	for _, id := range s.reports[""].IDs {
		id.History = nil
		v.IDs = append(v.IDs, id)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.fleet.During(ctx, 10*time.Millisecond); err != nil {
		return v, err
	}
	v.Gaps = map[string]time.Duration{}
	for _, n := range s.fleet.Nodes {
		v.Nodes = append(v.Nodes, ui.Node{Member: n.Member, State: n.State, Actions: actions[n.State]})
		if n.State == fleet.Frozen { // the others list it as a holder until their patience ends
			v.Holders = slices.DeleteFunc(v.Holders, func(h highlander.Holder) bool { return h.Node == n.Member.Node })
		}
		for id, since := range n.Running {
			if ended := s.fleet.Ended[id]; since.After(ended) && !ended.IsZero() {
				v.Gaps[id] = since.Sub(ended)
			}
		}
	}
	return v, nil
}

// act does what a button says.
func (s *pageDemo) act(ctx context.Context, node, action string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.fleet.Nodes, func(n *fleet.Node) bool { return n.Member.Node == node })
	if i < 0 {
		return fmt.Errorf("%s is gone already", node)
	}
	n := s.fleet.Nodes[i]
	switch action {
	case actKill:
		if !slices.ContainsFunc(s.fleet.Others(n), func(o *fleet.Node) bool { return o.State == "" }) {
			return errors.New("wake or heal another node first: nobody could take over")
		}
		s.fleet.Kill(n)
		// A browser that leaves does not interrupt that.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stepLimit)
		defer cancel()
		return s.fleet.Fill(ctx, len(s.ids), s.ids...)
	case actFreeze:
		s.fleet.Freeze(n)
	case actCut:
		if slices.ContainsFunc(s.fleet.Nodes, func(n *fleet.Node) bool { return n.State == fleet.CutOff }) {
			return errors.New("heal the node that is cut off first")
		}
		s.fleet.CutOff(n)
	case actWake, actHeal:
		s.fleet.Mend(n)
	default:
		return fmt.Errorf("there is no action %q", action)
	}
	return nil
}
