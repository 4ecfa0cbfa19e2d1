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

// errCannotStopUser refuses a command that the guard could start, but not stop.
var errCannotStopUser = errors.New("to run a command as another user, highlander must be root with CAP_KILL, CAP_SETUID and CAP_SETGID")

// guardSet runs commands under a limited number of guards, which it starts on demand and reuses.
type guardSet struct {
	opts       Options
	limit      int
	life       *lifefile.File // of the node; nil if it has none
	emptyInput *os.File
	lastID     atomic.Int64

	mu     sync.Mutex
	guards []*guardProcess
}

// newGuardSet closes opts.Port, and keeps a duplicate.
func newGuardSet(opts Options, limit int) (*guardSet, error) {
	port := opts.Port
	defer func() { _ = port.Close() }() // it may be nil
	emptyInput, err := os.Open(os.DevNull)
	if err != nil {
		return nil, err
	}
	opts.Port = duplicate(port)
	return &guardSet{opts: opts, limit: limit, emptyInput: emptyInput}, nil
}

// run runs a task, and may be called concurrently. Its results are those of [Client.Run].
func (s *guardSet) run(ctx context.Context, task Task) (Exit, error) {
	deadline := newDeadline(task.Deadline) // first, so that a freeze after the check of ctx is noticed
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

	// The guard removes the link and the cgroup, unless it is killed.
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

// start gives a run to a guard: see [runTable.start].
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

// choose returns an idle guard, or else a new one, or else the least busy one. The caller holds mu
// once the set is shared.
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

// compareLoad compares pending starts first: a guard starts one command at a time, and a start may hang.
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
	_, _ = s.opts.Port.Close(), s.emptyInput.Close() // Port may be nil
}
