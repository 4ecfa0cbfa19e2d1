//go:build linux

package lab

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Part is a process of a node.
type Part string

const (
	Highlander Part = "highlander"
	Guard      Part = "guard"
	Server     Part = "server" // all its processes
)

// Node is a place for one highlander at a time, or for the server of the leases. It has a host to
// itself unless the lab has Config.Neighbors. Its methods may be called concurrently.
type Node struct {
	Name string
	Addr netip.Addr // change it with Move

	// What highlander is started with; to be set while it does not run.
	Cluster string   // the URL; empty: that of the fault tests
	ID      string   // of the lab's child; empty: "lab"
	Args    []string // all its arguments; nil: it runs the lab's child
	Lock    string   // the lock of the children: nodes that are to run one child have the same

	lab    *Lab
	number int // of its host, and of that host's port in the switch
	ns     *namespace
	log    *os.File
	events string

	isNeighbor bool // ns belongs to the first node of the host
	starts     atomic.Int64

	mu      sync.Mutex
	current *instance
}

// instance is one process of highlander, or of the server, on a node.
type instance struct {
	Process // guarded by the node's mu
	node    *Node
	cmd     *exec.Cmd
	ended   chan struct{}
}

// startMark begins the line in a node's log that the lab writes before each start.
const startMark = "---- "

// Start starts highlander; the node must have none.
func (n *Node) Start(how Child) error {
	child, err := n.childCommand(how)
	if err != nil {
		return err
	}
	binary := n.nextBinary()
	cmd := exec.Command(binary, "run", "--id", n.id(), "--cluster", cmp.Or(n.Cluster, n.lab.clusterURL(n)), "--events", n.events,
		"--shutdown", n.lab.cfg.Shutdown.String(), "--restart", "always", "--max-restarts", "1000000", "--")
	cmd.Args = append(cmd.Args, child...)
	if n.Args != nil {
		cmd = exec.Command(binary, n.Args...)
	}
	cmd.Env = append(os.Environ(), markEnv+"="+n.lab.mark)
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	return n.run(cmd, fmt.Sprintf("%s starts, its child: %v", binary, how))
}

// childCommand returns the command that runs the lab's child on the node.
func (n *Node) childCommand(how Child) ([]string, error) {
	exe, err := os.Executable()
	return append([]string{exe, childMode, "-ledger=" + n.lab.path("ledger"), "-lock=" + n.lab.path("lock"+n.Lock)}, how.args()...), err
}

// nextBinary returns the highlander for the next start. The nodes do not all begin with the same one.
func (n *Node) nextBinary() string {
	turn := slices.Index(n.lab.Nodes, n) + int(n.starts.Add(1))
	if n.lab.cfg.OlderBinary != "" && turn%2 == 0 {
		return n.lab.cfg.OlderBinary
	}
	return n.lab.binary
}

func (n *Node) id() string { return cmp.Or(n.ID, "lab") }

// run starts a command on the node, and notes that in its log.
func (n *Node) run(cmd *exec.Cmd, note string) error {
	cmd.Stdout, cmd.Stderr = n.log, n.log
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.current != nil && n.current.Exited == 0 {
		return fmt.Errorf("%s: %s runs already", n.Name, n.current.cmd.Path)
	}
	fmt.Fprintf(n.log, startMark+"%v: %s\n", n.lab.stamp(now()), note)
	i := &instance{node: n, cmd: cmd, ended: make(chan struct{})}
	i.Node, i.Started = n.Name, now()
	if err := n.ns.start(cmd); err != nil {
		return fmt.Errorf("%s: start %s: %w", n.Name, cmd.Path, err)
	}
	i.PID = cmd.Process.Pid
	n.current = i
	if !n.isServer() {
		n.lab.remember(i)
	}
	n.lab.helpers.Go(func() { n.reap(i) })
	return nil
}

func (n *Node) reap(i *instance) {
	_ = i.cmd.Wait()
	n.mu.Lock()
	i.Exited, i.How = now(), i.cmd.ProcessState.String()
	n.mu.Unlock()
	close(i.ended)
	n.lab.wake()
}

// Move gives the node another address while everything on it runs.
func (n *Node) Move(to netip.Addr) (err error) {
	n.ns.do(func() { err = setAddr(nodeDevice, netip.PrefixFrom(to, nodeBits)) })
	n.Addr = to
	return err
}

// loseAddr takes the address from the node, until Move gives it one.
func (n *Node) loseAddr() (err error) {
	n.ns.do(func() {
		err = configure(nodeDevice, unix.SIOCSIFADDR, func(r *unix.Ifreq) error { return r.SetInet4Addr(make([]byte, 4)) })
	})
	return err
}

// Up says whether highlander, or the server, runs or is frozen.
func (n *Node) Up() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.current != nil && n.current.Exited == 0
}

// age is how long highlander has been running.
func (n *Node) age() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return now() - n.current.Started
}

// Ended is closed when the highlander that runs, or ran last, has ended.
func (n *Node) Ended() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.current.ended
}

// endWithin is how long the lab waits for the end of a highlander that was told
// to end: far longer than it may take.
const endWithin = 40 * time.Second

// awaitEnd waits for the end of highlander. One that does not end writes its
// stacks into the log.
func (n *Node) awaitEnd(ctx context.Context) error {
	timeout := time.NewTimer(endWithin)
	defer timeout.Stop()
	select {
	case <-n.Ended():
		return nil
	case <-timeout.C:
	case <-ctx.Done():
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	_ = n.current.cmd.Process.Signal(syscall.SIGABRT)
	return fmt.Errorf("%s: highlander, process %d, does not end; see the stacks in its log", n.Name, n.current.PID)
}

// Terminate sends SIGTERM to highlander, or SIGINT to the server: at a SIGTERM
// PostgreSQL waits for its clients to go.
func (n *Node) Terminate() error {
	how := syscall.SIGTERM
	if n.isServer() {
		how = syscall.SIGINT
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.current.Termed = now()
	return n.current.cmd.Process.Signal(how)
}

// Kill sends SIGKILL to parts of the node at once.
func (n *Node) Kill(parts ...Part) error {
	targets, err := n.find(parts)
	if err != nil {
		return err
	}
	defer targets.close()
	n.mu.Lock()
	for _, part := range parts {
		if part == Highlander {
			n.current.Killed = now()
		}
	}
	n.mu.Unlock()
	return targets.signal(unix.SIGKILL)
}

// Freeze stops parts of the node with SIGSTOP until thaw is called. Thawing
// what has been killed meanwhile does nothing.
func (n *Node) Freeze(parts ...Part) (thaw func() error, err error) {
	targets, err := n.find(parts)
	if err != nil {
		return nil, err
	}
	err = targets.signal(unix.SIGSTOP)
	if err == nil && slices.Contains(parts, Server) {
		// A backend that was forked since find would go on serving one node, and cut off the others.
		again, _ := n.find([]Part{Server}) // fails only if the server was killed meanwhile
		targets = append(targets, again...)
		err = again.signal(unix.SIGSTOP)
	}
	if err != nil {
		targets.close()
		return nil, err
	}
	return func() error {
		defer targets.close()
		return targets.signal(unix.SIGCONT)
	}, nil
}

// targets are processes that get a signal together.
type targets []handle

func (ts targets) signal(sig unix.Signal) error {
	for _, t := range ts {
		if err := t.signal(sig); err != nil {
			return err
		}
	}
	return nil
}

func (ts targets) close() {
	for _, t := range ts {
		t.close()
	}
}

// find opens parts of the node. It fails when one does not run, as for a moment after
// it was killed.
func (n *Node) find(parts []Part) (found targets, err error) {
	pids, err := n.pids()
	if err != nil {
		return nil, err
	}
	for _, part := range parts {
		h, err := openHandle(pids[part])
		if err != nil {
			found.close()
			return nil, fmt.Errorf("%s: no %s: %w", n.Name, part, err)
		}
		found = append(found, h)
		if part == Server {
			found = append(found, openChildren(pids[part])...)
		}
	}
	return found, nil
}

func (n *Node) pids() (map[Part]int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.current == nil || n.current.Exited != 0 {
		return nil, fmt.Errorf("%s: neither highlander nor a server runs", n.Name)
	}
	pids := map[Part]int{Highlander: n.current.PID, Server: n.current.PID}
	if guard, ok := childNamed(n.current.PID, "hl-guard"); ok {
		pids[Guard] = guard
	}
	return pids, nil
}

func (n *Node) open(dir string) (err error) {
	n.events = filepath.Join(dir, n.Name+".events")
	n.log, err = os.OpenFile(filepath.Join(dir, n.Name+".log"), os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o600)
	return err
}

// close ends what runs on the node, and the node.
func (n *Node) close() {
	n.mu.Lock()
	i := n.current
	n.mu.Unlock()
	if i != nil {
		_ = i.cmd.Process.Kill()
		_ = i.cmd.Process.Signal(syscall.SIGCONT)
		<-i.ended
	}
	if !n.isNeighbor {
		n.ns.close()
	}
	n.log.Close()
}

// stamp is a time of the ledger for people: since the lab began.
func (l *Lab) stamp(at time.Duration) string {
	return fmt.Sprintf("%8.3f s", (at - l.begin).Seconds())
}

// LogTail returns the end of what the node's processes have logged.
func (n *Node) LogTail(most int64) string {
	text, err := os.ReadFile(n.log.Name())
	if err != nil {
		return err.Error()
	}
	return string(text[max(0, int64(len(text))-most):])
}
