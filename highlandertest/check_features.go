package highlandertest

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"highlander"
	"highlander/internal/hooks"
)

var featureChecks = []check{
	{"a checkpoint goes to the next holder", passCheckpoint},
	{"a job has a checkpoint of its own", passJobCheckpoint},
	{"a message reaches the holder", sendMessage},
	{"a report tells how leases ended", inspect},
	{"the last failure stays with the id", keepFailure},
	{"the members are the running nodes", listMembers},
	{"a report has the hint of each node", showHints},
	{"placement chooses who is next", place},
	{"only the next node preempts", preemptOnlyAsNext},
	{"a pinned lease moves only for an operator", pinLease},
	{"a restarted node goes last after a failure", inheritDemotion},
	{"a failing id counts for who is next", countFailingID},
}

func passCheckpoint(s *script) {
	var earlier hooks.Checkpointer
	var saved []byte
	l := s.acquire(s.nodes[0], "id")
	for i, data := range [][]byte{bytes.Repeat([]byte{0, 0xff}, highlander.MaxCheckpointLen/2), nil, []byte("last")} {
		holder := l.Lease
		s.mustLoad(holder, saved)
		if earlier != nil {
			err := earlier.Save(s.ctx, []byte("late"))
			if !errors.Is(err, highlander.ErrLeaseLost) && !errors.Is(err, highlander.ErrConflict) {
				s.t.Fatalf("Save of an earlier holder returns %v, want ErrLeaseLost or ErrConflict", err)
			}
		}

		nextNode := s.nodes[(i+1)%len(s.nodes)]
		next := s.start(nextNode, "id")
		s.awaitNext("id", nextNode)
		s.must(holder.Save(s.ctx, data))
		if holder.Save(s.ctx, make([]byte, highlander.MaxCheckpointLen+1)) == nil {
			s.t.Fatal("Save accepts more than MaxCheckpointLen bytes")
		}
		s.release(l)
		l, earlier, saved = next.lease(), holder, data
	}
	s.mustLoad(l.Lease, saved)
}

func (s *script) mustLoad(holder hooks.Checkpointer, want []byte) {
	s.t.Helper()
	if data, err := holder.Load(s.ctx); err != nil || !bytes.Equal(data, want) {
		s.t.Fatalf("Load returns %.20q (%d bytes), %v, want the last save: %.20q", data, len(data), err, want)
	}
}

func sendMessage(s *script) {
	const message = `größe '"%s\ 🗡`
	sender := s.nodes[1]
	if err := sender.Send(s.ctx, "id", message); !errors.Is(err, highlander.ErrNotHeld) {
		s.t.Errorf("Send to a free id returns %v, want ErrNotHeld", err)
	}

	l := s.acquire(s.nodes[0], "id")
	messages := l.Messages()
	if sender.Send(s.ctx, "id", "bad\nmessage") == nil {
		s.t.Error("Send accepts a control character")
	}
	s.eventually("the message arrives", func() error {
		if err := sender.Send(s.ctx, "id", message); err != nil {
			return err
		}
		select {
		case got := <-messages:
			if got != message {
				s.t.Errorf("the message is %q, want %q", got, message)
			}
			return nil
		case <-time.After(2 * time.Second):
			return errors.New("it was lost")
		}
	})
}

func listMembers(s *script) {
	for i, node := range s.nodes { // a cluster need not list a node that has never competed
		s.acquire(node, fmt.Sprint("id", i))
	}
	s.seeMembers()

	s.gone(s.nodes[1])
	s.close(s.nodes[1])
	s.seeMembers()
}

// seeMembers waits until each running node lists exactly the running nodes, sorted by name.
func (s *script) seeMembers() {
	s.t.Helper()
	var want []string
	for _, node := range s.running {
		want = append(want, node.Node())
	}
	slices.Sort(want)

	s.allSee(fmt.Sprintf("the members %q", want), func(viewer highlander.Cluster) error {
		members, err := viewer.Members(s.ctx)
		var got []string
		for _, member := range members {
			got = append(got, member.Node)
		}
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("it lists %q", got)
		}
		return err
	})
}

func inspect(s *script) {
	a, b := s.nodes[0], s.nodes[1]
	inspector := s.nodes[2]
	first := s.acquire(a, "id")
	first.SetCondition(highlander.Condition{Failures: 2})
	s.seeStatus("id", "running on "+a.Node()+", 2 failures")
	if err := inspector.Forget(s.ctx, "id"); !errors.Is(err, highlander.ErrHeld) {
		s.t.Errorf("Forget of a held id returns %v, want ErrHeld", err)
	}
	if err := inspector.Forget(s.ctx, "other"); !errors.Is(err, highlander.ErrUnknownID) {
		s.t.Errorf("Forget of an unknown id returns %v, want ErrUnknownID", err)
	}

	first.SetCondition(highlander.Condition{Reason: highlander.ReasonFailed, Failures: 3})
	s.release(first)
	history := "; " + a.Node() + " failed"
	s.seeStatus("id", "vacant, 3 failures"+history)

	second := s.acquire(b, "id")
	second.SetCondition(highlander.Condition{Reason: highlander.ReasonFinished})
	s.seeStatus("id", "finished on "+b.Node()+", 0 failures"+history)
	s.release(second)
	s.seeStatus("id", "finished, 0 failures; "+b.Node()+" finished"+history)

	s.must(inspector.Forget(s.ctx, "id"))
	s.seeStatus("id", notListed)
	for _, want := range []bool{true, false} {
		l := s.acquire(a, "id") // it checks that the token has grown
		if l.WasForgotten() != want {
			s.t.Errorf("WasForgotten is %v; only the first lease after Forget must report it", !want)
		}
		s.release(l)
	}
}

const notListed = "not listed"

// seeStatus waits until the reports of all nodes show an id in the same way.
func (s *script) seeStatus(id, want string) {
	s.t.Helper()
	s.allSee(fmt.Sprintf("%q is %s", id, want), func(viewer highlander.Cluster) error {
		report, err := viewer.Inspect(s.ctx)
		if got := describe(report, id); err == nil && got != want {
			err = fmt.Errorf("it sees: %s", got)
		}
		return err
	})
}

func describe(report highlander.Report, id string) string {
	i := slices.IndexFunc(report.IDs, func(status highlander.IDStatus) bool { return status.ID == id })
	if i < 0 {
		return notListed
	}
	status := report.IDs[i]
	text := string(status.State)
	if status.Holder.Node != "" {
		text += " on " + status.Holder.Node
	}
	text += fmt.Sprintf(", %d failures", status.Failures)
	for _, end := range status.History {
		text += fmt.Sprintf("; %s %s", end.Node, end.Reason)
		if end.Time.IsZero() {
			text += " at no time"
		}
	}
	return text
}
