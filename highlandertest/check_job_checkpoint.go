package highlandertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"highlander"
	"highlander/internal/hooks"
)

// jobSlot presents the second checkpoint of a lease as a [hooks.Checkpointer].
type jobSlot struct{ lease hooks.Lease }

func (j jobSlot) Save(ctx context.Context, data []byte) error { return j.lease.SaveForJob(ctx, data) }

func (j jobSlot) Load(ctx context.Context) ([]byte, error) { return j.lease.LoadForJob(ctx) }

func passJobCheckpoint(s *script) {
	const id = "job" // also a word in the keys of checkpoints
	var earlier hooks.Checkpointer
	var state, saved []byte
	l := s.acquire(s.nodes[0], id)
	for i, data := range [][]byte{bytes.Repeat([]byte{0, 0xff}, highlander.MaxCheckpointLen/2), nil, []byte("last")} {
		main, job := l.Lease, jobSlot{l.Lease}
		s.mustLoad(main, state)
		s.mustLoad(job, saved)
		if earlier != nil {
			err := earlier.Save(s.ctx, []byte("late"))
			if !errors.Is(err, highlander.ErrLeaseLost) && !errors.Is(err, highlander.ErrConflict) {
				s.t.Fatalf("SaveForJob of an earlier holder returns %v, want ErrLeaseLost or ErrConflict", err)
			}
		}

		nextNode := s.nodes[(i+1)%len(s.nodes)]
		next := s.start(nextNode, id)
		s.awaitNext(id, nextNode)

		state = bytes.Repeat([]byte{'a' + byte(i)}, highlander.MaxCheckpointLen)
		stateSaved := make(chan error, 1)
		go func() { stateSaved <- main.Save(s.ctx, state) }()
		s.must(errors.Join(job.Save(s.ctx, data), <-stateSaved))
		if job.Save(s.ctx, make([]byte, highlander.MaxCheckpointLen+1)) == nil {
			s.t.Fatal("SaveForJob accepts more than MaxCheckpointLen bytes")
		}

		s.release(l)
		l, earlier, saved = next.lease(), job, data
	}

	s.seeOnlyMainCheckpoint(id, state)
	s.release(l)
	s.eventually("the id is forgotten", func() error { return s.nodes[0].Forget(s.ctx, id) })
	l = s.acquire(s.nodes[1], id)
	main, job := l.Lease, jobSlot{l.Lease}
	s.mustLoad(main, state)
	s.mustLoad(job, saved)
}

// seeOnlyMainCheckpoint waits until the reports of all nodes list only id, with the checkpoint want.
func (s *script) seeOnlyMainCheckpoint(id string, want []byte) {
	s.t.Helper()
	s.allSee("reports show only the first checkpoint", func(viewer highlander.Cluster) error {
		report, err := viewer.Inspect(s.ctx)
		if err != nil {
			return err
		}
		if len(report.IDs) != 1 {
			return fmt.Errorf("it sees %d ids", len(report.IDs))
		}
		if status := report.IDs[0]; status.ID != id || !bytes.Equal(status.Checkpoint, want) {
			return fmt.Errorf("it sees %q with the checkpoint %.20q", status.ID, status.Checkpoint)
		}
		return nil
	})
}
