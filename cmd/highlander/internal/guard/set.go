//go:build unix

package guard

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"highlander/cmd/highlander/internal/guard/guardproc"
	"highlander/internal/sys/lifefile"
)

// errCannotStopUser is returned for a command of another user if highlander may not signal that user's
// processes. The guard might be able to start such a command, but could not stop it.
var errCannotStopUser = errors.New("to run a command as another user, highlander must be root with CAP_KILL, CAP_SETUID and CAP_SETGID")

// guardSet runs commands under a limited number of guards, which it starts on demand and reuses.
type guardSet struct {
	opts       Options
	limit      int
	life       *lifefile.File // proves this node's death to other nodes on its host; nil if there is none
	emptyInput *os.File
	lastID     atomic.Int64

	mu     sync.Mutex
	guards []*guardProcess
}

// newGuardSet returns a guardSet that has no guards yet, and starts at most limit. It closes opts.Port,
// and keeps a duplicate.
func newGuardSet(opts Options, limit int) (*guardSet, error) {
	port := opts.Port
	defer func() { _ = port.Close() }() // Close is safe on a nil file
	emptyInput, err := os.Open(os.DevNull)
	if err != nil {
		return nil, err
	}
	opts.Port = duplicate(port)
	return &guardSet{opts: opts, limit: limit, emptyInput: emptyInput}, nil
}

// run runs a task, and may be called concurrently. It returns the same results as [Client.Run].
func (s *guardSet) run(ctx context.Context, task Task) (Exit, error) {
	// Read the deadline before checking ctx. If highlander freezes after that check and loses its
	// lease, this deadline passes, and the guard does not start the command.
	deadline := newDeadline(task.Deadline)
	cmd := task.Command
	task.Logger = cmp.Or(task.Logger, s.opts.Logger)
	if ctx.Err() != nil {
		return Exit{}, context.Cause(ctx)
	}
	if cmd.User != nil && int(cmd.User.UID) != os.Geteuid() && !maySignalOthers() {
		return Exit{}, &exec.Error{Name: cmd.Path, Err: errCannotStopUser}
	}
	paths, err := searchPaths(cmd.Path)
	if err != nil {
		return Exit{}, &exec.Error{Name: cmd.Path, Err: err}
	}

	// The guard removes the life file link and the cgroup when the command has ended. The deferred
	// calls below remove them if the guard was killed.
	link, err := s.life.AddCommand()
	if err != nil {
		return Exit{}, err
	}
	defer func() { _ = os.Remove(link) }()
	cgroup := newCgroup(s.opts.Logger)
	defer cgroup.Remove()

	r := &commandRun{id: guardproc.RunID(s.lastID.Add(1)), task: task, cgroup: cgroup, log: s.opts.Logger, deadline: deadline}
	reports, err := s.start(r, order{data: guardproc.Append(nil, r.startMessage(paths, link)), fds: task.streams(s.emptyInput)})
	if err != nil {
		return Exit{}, err
	}
	return r.wait(ctx, reports)
}

// start chooses a guard for r, and sends it the start order o. It returns the run's reports, as
// [runTable.start] does.
func (s *guardSet) start(r *commandRun, o order) (<-chan guardproc.Message, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, err := s.choose()
	if err != nil {
		return nil, err
	}
	r.guard, r.startDue = p, time.After(startGrace)
	return p.runs.start(r.id, o, r.deadline), nil
}

// choose returns an idle guard if there is one. Otherwise it starts a new guard or, if the limit is
// reached, returns the least busy guard. The caller must hold mu if other goroutines can use the set.
func (s *guardSet) choose() (*guardProcess, error) {
	s.guards = slices.DeleteFunc(s.guards, (*guardProcess).isDead)
	if len(s.guards) > 0 {
		best := slices.MinFunc(s.guards, compareLoad)
		if l := best.runs.load(); l.starting+l.running == 0 || len(s.guards) == s.limit {
			return best, nil
		}
	}
	p, err := newGuardProcess(s.opts)
	if err == nil {
		s.guards = append(s.guards, p)
	}
	return p, err
}

// compareLoad orders guards from the least to the most busy. Pending starts count most, because a guard
// starts one command at a time, and a start may hang.
func compareLoad(a, b *guardProcess) int {
	x, y := a.runs.load(), b.runs.load()
	return cmp.Or(cmp.Compare(x.starting, y.starting), cmp.Compare(x.running, y.running), cmp.Compare(x.detached, y.detached))
}

func (s *guardSet) all() []*guardProcess {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.guards)
}

// close kills the guards. Call it after the last run.
func (s *guardSet) close() {
	for _, p := range s.all() {
		p.kill()
		<-p.gone
	}
	_, _ = s.opts.Port.Close(), s.emptyInput.Close() // Close is safe on a nil Port
}
