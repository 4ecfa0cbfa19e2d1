//go:build linux

package lab

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"highlander/internal/sys/proc"
)

// Config says what lab to build.
type Config struct {
	Nodes    int
	Server   ServerConfig  // keeps the leases; without nodes: the embedded cluster does
	TTL      time.Duration // of the leases; zero in the embedded cluster
	Shutdown time.Duration // of the children
	Seed     uint64        // of the switch
	Binary   string        // highlander
	Dir      string        // for logs, events and the ledger; it must exist
	IsBusy   bool          // other tests share the machine; see Record.IsBusy

	OlderBinary string // if set, half of the starts run this highlander

	RideOut time.Duration // on a server: the URL's ride-out; it must outlast every fault
	Quorum  int           // in the embedded cluster: the URL's quorum; above half of the nodes
	State   bool          // in the embedded cluster: each node has a state folder

	// Neighbors is how many further nodes run on the host of each of the Nodes. They all share a
	// range of ports in the embedded cluster.
	Neighbors int

	// Idle is how many further nodes make the cluster a crowd. They compete for another id on the host
	// of the server. No fault aims at them, and the Record omits them.
	Idle int

	Public bool   // the nodes have public addresses only
	Bridge Bridge // beside the interface to the other nodes
	Names  *Names // the name server of the nodes; nil: that of the machine
}

// Lab is a cluster of nodes in network namespaces. Its methods may be called
// concurrently.
type Lab struct {
	Nodes   []*Node // of highlander: the first node of each host, and then the neighbors
	Servers []*Node // of the server
	*Switch

	cfg     Config
	idle    []*Node
	binary  string
	mark    string
	begin   time.Duration
	helpers sync.WaitGroup
	closed  sync.Once
	stop    context.CancelFunc

	mu        sync.Mutex
	ledger    []Line
	running   []Line // of children, their first lines in order
	stalls    []Span
	instances []*instance
	changed   chan struct{} // closed when any of it changes
}

// New builds a lab. Its nodes have nothing on them yet.
func New(cfg Config) (_ *Lab, err error) {
	l := &Lab{cfg: cfg, binary: cfg.Binary, mark: rand.Text(), begin: now(), changed: make(chan struct{})}
	defer func() {
		if err != nil {
			if cfg.Names != nil {
				cfg.Names.close()
			}
			for _, n := range l.allNodes() {
				n.ns.tap.Close()
				n.close()
			}
		}
	}()
	key := make([]byte, 32)
	rand.Read(key)
	if err := os.WriteFile(l.path("key"), []byte(hex.EncodeToString(key)+"\n"), 0o600); err != nil {
		return nil, err
	}
	ledger, err := os.OpenFile(l.path("ledger"), os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	var resolvConf string
	if cfg.Names != nil {
		resolvConf = l.path("resolv.conf")
		if err := cfg.Names.writeResolvConf(resolvConf); err != nil {
			return nil, err
		}
	}
	var taps []*os.File
	for i := range cfg.Nodes + cfg.Server.Nodes {
		n := &Node{Name: fmt.Sprintf("n%d", i+1), Addr: nodeAddr(i), lab: l, number: i}
		in := &l.Nodes
		if i >= cfg.Nodes {
			n.Name, in = fmt.Sprintf("s%d", i-cfg.Nodes+1), &l.Servers
		}
		if cfg.Public {
			n.Addr = publicAddr(i)
		}
		if n.ns, err = newNamespace(host{addr: n.Addr, bridge: cfg.Bridge, resolvConf: resolvConf}); err != nil {
			return nil, err
		}
		*in = append(*in, n)
		taps = append(taps, n.ns.tap)
		if err := n.open(cfg.Dir); err != nil {
			return nil, err
		}
		if cfg.Names != nil {
			if err := cfg.Names.serve(n.ns); err != nil {
				return nil, err
			}
		}
	}
	if err := l.addNeighbors(); err != nil {
		return nil, err
	}
	if err := l.addIdleNodes(); err != nil {
		return nil, err
	}
	l.Switch = newSwitch(cfg.Seed, taps)
	ctx, cancel := context.WithCancel(context.Background())
	l.stop = cancel
	l.helpers.Go(func() { l.follow(ctx, ledger) })
	l.helpers.Go(func() { l.pulse(ctx) })
	return l, nil
}

func (l *Lab) path(name string) string { return filepath.Join(l.cfg.Dir, name) }

func (l *Lab) allNodes() []*Node { return slices.Concat(l.Nodes, l.Servers) }

func (l *Lab) clusterURL(n *Node) string {
	if len(l.Servers) > 0 {
		return l.cfg.Server.clusterURL(l.Servers, n.Name, l.cfg.TTL) + l.optionalParams(n)
	}
	if l.cfg.Neighbors > 0 {
		return l.url(n, joinHosts(l.cfg.Nodes))
	}
	var join []string
	for i := range l.cfg.Nodes {
		if i != n.number {
			join = append(join, nodeAddr(i).String())
		}
	}
	url := fmt.Sprintf("gossip://%v:7946?name=%s&key-file=%s", nodeAddr(n.number), n.Name, l.path("key"))
	if len(join) > 0 {
		url += "&join=" + strings.Join(join, ",")
	}
	// On a busy machine, one may come up a second before another. No two of them may
	// start alone then.
	return url + fmt.Sprintf("&expect=%d", l.cfg.Nodes/2+1) + l.optionalParams(n)
}

// url returns the URL of an embedded node that listens on all addresses.
func (l *Lab) url(n *Node, params string) string {
	return fmt.Sprintf("gossip://0.0.0.0:7946?name=%s&key-file=%s&%s", n.Name, l.path("key"), params) + l.optionalParams(n)
}

// optionalParams returns the end of a node's URL.
func (l *Lab) optionalParams(n *Node) (params string) {
	if l.cfg.RideOut > 0 {
		params += "&ride-out=" + l.cfg.RideOut.String()
	}
	if l.cfg.Quorum > 0 {
		params += "&quorum=" + strconv.Itoa(l.cfg.Quorum)
	}
	if l.cfg.Neighbors > 0 {
		params += "&ports=" + strconv.Itoa(sharedPorts)
	}
	if l.cfg.State {
		params += "&state=" + l.path(n.Name+".state")
	}
	return params
}

func (l *Lab) remember(i *instance) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.instances = append(l.instances, i)
}

// wake makes Await check its condition again.
func (l *Lab) wake() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wakeLocked()
}

func (l *Lab) wakeLocked() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// followEvery is how often the ledger is looked at.
const followEvery = 2 * time.Millisecond

// follow reads the ledger as it grows. It adds the death of a process only after it has read all
// that the process has written.
func (l *Lab) follow(ctx context.Context, ledger *os.File) {
	defer ledger.Close()
	tick := time.NewTicker(followEvery)
	defer tick.Stop()
	var rest []byte
	chunk := make([]byte, 1<<20)
	deaths := make(chan Line)
	var dead []Line
	for {
		n, err := ledger.Read(chunk)
		if err != nil && err != io.EOF {
			panic(fmt.Sprintf("lab: read the ledger: %v", err))
		}
		if n > 0 {
			lines, after, err := parseLines(append(rest, chunk[:n]...))
			if err != nil {
				panic("lab: " + err.Error())
			}
			rest = slices.Clone(after)
			l.take(ctx, lines, deaths)
			continue
		}

		l.take(ctx, dead, deaths)
		dead = nil
		select {
		case line := <-deaths:
			dead = append(dead, line)
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// take adds lines, and sends the death of each process that they start to deaths.
func (l *Lab) take(ctx context.Context, lines []Line, deaths chan<- Line) {
	for _, line := range lines {
		l.append(line)
		if line.Entry != Start && line.Entry != Fork {
			continue
		}
		watchEnd(line.PID, func(at time.Duration) {
			select {
			case deaths <- Line{At: at, Entry: Dead, Node: line.Node, PID: line.PID, Token: line.Token}:
			case <-ctx.Done():
			}
		})
	}
}

func (l *Lab) append(line Line) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ledger = append(l.ledger, line)
	switch line.Entry {
	case Start:
		l.running = append(l.running, line)
	case Dead:
		l.running = slices.DeleteFunc(l.running, func(r Line) bool { return r.PID == line.PID })
	}
	l.wakeLocked()
}

// If the pulse is late by stallAfter, the machine is too busy for its times to count.
const (
	pulseEvery = 20 * time.Millisecond
	stallAfter = 250 * time.Millisecond
)

// pulse notes when this process did not get to run.
func (l *Lab) pulse(ctx context.Context) {
	tick := time.NewTicker(pulseEvery)
	defer tick.Stop()
	last := now()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		at := now()
		if at-last > stallAfter {
			l.mu.Lock()
			l.stalls = append(l.stalls, Span{last, at})
			l.mu.Unlock()
		}
		last = at
	}
}

// Running returns the first lines of the children that run, in the order of
// their starts.
func (l *Lab) Running() []Line {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.running)
}

// LastSign returns when a child wrote its last line so far.
func (l *Lab) LastSign(pid int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range slices.Backward(l.ledger) {
		if line.PID == pid && line.Entry != Dead {
			return line.At
		}
	}
	return 0
}

// Await waits until cond holds for the children that run, in the order of
// their starts. It looks whenever the ledger grows.
func (l *Lab) Await(ctx context.Context, what string, cond func(running []Line) bool) error {
	for {
		l.mu.Lock()
		running, changed := slices.Clone(l.running), l.changed
		l.mu.Unlock()
		if cond(running) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("waiting for %s, while %d children run: %w", what, len(running), context.Cause(ctx))
		}
	}
}

// AwaitOne waits until exactly one child runs, and returns its first line.
func (l *Lab) AwaitOne(ctx context.Context) (one Line, err error) {
	err = l.Await(ctx, "one child", func(running []Line) bool {
		if len(running) != 1 {
			return false
		}
		one = running[0]
		return true
	})
	return one, err
}

// Node returns the node on which a line was written.
func (l *Lab) Node(line Line) *Node {
	return l.Nodes[slices.IndexFunc(l.Nodes, func(n *Node) bool { return n.Name == line.Name() })]
}

// Finish sends SIGTERM to every highlander that runs, waits until all have
// ended, and returns the record, to which the caller adds its faults and calms.
func (l *Lab) Finish(ctx context.Context) (Record, error) {
	nodes := slices.Concat(l.Nodes, l.idle)
	for _, n := range nodes {
		if n.Up() {
			if err := n.Terminate(); err != nil && !errors.Is(err, os.ErrProcessDone) {
				return Record{}, fmt.Errorf("%s: SIGTERM: %w", n.Name, err)
			}
		}
	}
	var errs []error
	for _, n := range nodes {
		if n.current != nil {
			errs = append(errs, n.awaitEnd(ctx))
		}
	}
	left := l.left(ctx)
	// The watchers notice a moment later what has ended.
	errs = append(errs, l.Await(ctx, "the end of all children", func(running []Line) bool { return len(running) == 0 }))
	return l.record(left), errors.Join(errs...)
}

func (l *Lab) record(left []string) Record {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := Record{
		TTL: l.cfg.TTL, Shutdown: l.cfg.Shutdown, RidesOut: l.cfg.RideOut > 0, HasQuorum: l.cfg.Quorum > 0,
		HolderRedials: l.cfg.Server.HolderRedials, AllRedial: l.cfg.Server.AllRedial,
		IsBusy: l.cfg.IsBusy, Begin: l.begin, End: now(),
		Ledger: slices.Clone(l.ledger), Logins: l.logins(), Stalls: slices.Clone(l.stalls), Left: left,
	}
	for _, i := range l.instances {
		i.node.mu.Lock()
		r.Processes = append(r.Processes, i.Process)
		i.node.mu.Unlock()
	}
	return r
}

// leaveWithin is how long guards may take to end after a SIGTERM. They may still be
// ending a session on the server, for a second, or longer on a busy machine.
const leaveWithin = 20 * time.Second

// left returns what still runs of this lab, for people.
func (l *Lab) left(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, leaveWithin)
	defer cancel()
	for _, p := range l.marked() {
		if p.Name == "hl-guard" {
			_ = unix.Kill(p.PID, unix.SIGTERM)
		}
	}
	for len(l.marked()) > 0 && pause(ctx, 20*time.Millisecond) == nil {
	}
	var left []string
	for _, p := range l.marked() {
		left = append(left, fmt.Sprintf("%s, process %d, child of %d", p.Name, p.PID, p.Parent))
	}
	return left
}

// marked returns the living processes of this lab.
func (l *Lab) marked() []proc.Process {
	return slices.DeleteFunc(proc.All(), func(p proc.Process) bool {
		env, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", p.PID)) // it is gone if that fails
		return p.State == 'Z' || p.PID == os.Getpid() || !bytes.Contains(env, []byte(markEnv+"="+l.mark+"\x00"))
	})
}

// Close ends everything. It is idempotent.
func (l *Lab) Close() { l.closed.Do(l.close) }

func (l *Lab) close() {
	l.Switch.close()
	if l.cfg.Names != nil {
		l.cfg.Names.close()
	}
	for _, n := range slices.Concat(l.idle, l.allNodes()) {
		n.close()
	}
	for found := l.marked(); len(found) > 0; found = l.marked() {
		for _, p := range found {
			_ = unix.Kill(p.PID, unix.SIGKILL)
		}
		time.Sleep(time.Millisecond) // nobody tells when they are gone
	}
	l.stop()
	l.helpers.Wait()
}
