//go:build linux

package lab

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"highlander/internal/base/nodename"
)

// firstIdlePort is the HTTP port of the first idle node.
const firstIdlePort = 4040

// addIdleNodes adds the nodes of Config.Idle. They run "highlander elect", which needs neither a guard
// nor a child.
func (l *Lab) addIdleNodes() error {
	for i := range l.cfg.Idle {
		host := l.Servers[0]
		n := &Node{Name: fmt.Sprint("idle", i+1), Addr: host.Addr, lab: l, number: host.number, ns: host.ns, isNeighbor: true}
		n.Args = []string{"elect", "--id", "idle", "--http", strconv.Itoa(firstIdlePort + i), "--cluster", l.clusterURL(n)}
		if err := n.open(l.cfg.Dir); err != nil {
			return err
		}
		l.idle = append(l.idle, n)
	}
	return nil
}

func (l *Lab) startIdleNodes() error {
	var errs []error
	for _, n := range l.idle {
		errs = append(errs, n.Start(Child{}))
	}
	return errors.Join(errs...)
}

// awaitResting waits until the session of one of l.Nodes states a rest. Without idle nodes it returns
// at once.
func (l *Lab) awaitResting(ctx context.Context) error {
	if len(l.idle) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, restWithin)
	defer cancel()

	last := "no read of the sessions has completed"
	for {
		sessions, err := l.Servers[0].execute(ctx, l.cfg.Server.ListSessions)
		if err == nil && slices.ContainsFunc(bytes.Split(sessions, []byte("\n")), l.isRestingSession) {
			return nil
		}
		if ctx.Err() == nil { // a read that the time-out has killed shows nothing
			last = fmt.Sprintf("the last read of the sessions (error: %v) printed:\n%s", err, sessions)
		}
		if pause(ctx, 500*time.Millisecond) != nil {
			return fmt.Errorf("no node rests; %s", last)
		}
	}
}

// isRestingSession reports whether a record is a live session of one of l.Nodes that states a rest.
func (l *Lab) isRestingSession(record []byte) bool {
	var session struct {
		Node  string
		Ended bool
		Crowd struct {
			Rest int64 `json:"rest_ms"`
		}
	}
	if json.Unmarshal(record, &session) != nil || session.Ended || session.Crowd.Rest == 0 {
		return false
	}
	return slices.ContainsFunc(l.Nodes, func(n *Node) bool { return nodename.Is(session.Node, n.Name) })
}
