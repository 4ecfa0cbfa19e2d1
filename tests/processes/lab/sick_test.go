//go:build linux

package lab

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

var sickForFlag = flag.Duration("sick-for", 0, "how long the sickness of TestSickHost lasts, such as 150s; without it, the test is skipped")

// sickCase is a cluster in which one host is sick until the end. The nodes start in the order of their
// names, so n1 is the oldest.
type sickCase struct {
	name   string // begins with "server/" or "quorum/"
	hosts  int
	work   workload
	holder string // the host that runs the work when the sickness begins
	sick   string
	fault  sickness
	rhythm rhythm
	want   []target
}

// workload describes the work of a cluster: a crontab with one job, or a worker if period is zero.
type workload struct {
	period, lasts time.Duration
	holderFlags   []string
}

// rhythm says when a fault is present: for the time bad at the start of each period. The zero rhythm means that
// the fault is always present.
type rhythm struct{ bad, period time.Duration }

// sickness begins a fault of a host, and returns the function that ends it.
type sickness func(*Node) (end func() error, err error)

// badLink is the sickness of a host whose links to all other hosts are bad, in both directions.
func badLink(link Link) sickness {
	return func(n *Node) (func() error, error) {
		n.lab.Set(func(from, to int) Link {
			if from == n.number || to == n.number {
				return link
			}
			return Link{}
		})
		return func() error {
			n.lab.Set(func(_, _ int) Link { return Link{} })
			return nil
		}, nil
	}
}

func stall(n *Node) (func() error, error) { return n.Freeze(Highlander) }

func sickCases() []sickCase {
	const s = time.Second
	var (
		backup     = workload{period: 30 * s, lasts: 20 * s}
		frequent   = workload{period: 2 * s, lasts: s / 10}
		preferred  = workload{holderFlags: []string{"--priority", "10"}}
		preempting = workload{holderFlags: []string{"--priority", "10", "--preempt-after", "10s"}}

		cut     = badLink(Link{Cut: true})
		lossy   = badLink(Link{Loss: 0.5})
		small   = badLink(Link{MTU: 300}) // a ping fits, but the record of a job does not
		onlyUDP = badLink(Link{NoTCP: true})

		leaves         = []target{soundHostsWork}
		leavesAndTells = []target{soundHostsWork, statusNamesHost, oneMessageNamesHost}
		stays          = []target{workStays}
		isIgnored      = []target{soundHostsWork, statusNamesHost}
		isShunned      = []target{soundHostsWork, statusNamesHost, pausesAreShort, oneMessageNamesHost}
	)
	return []sickCase{
		{"server/crontab", 3, backup, "n1", "n1", cut, rhythm{8 * s, 20 * s}, leaves},
		{"server/priority", 3, preferred, "n1", "n1", cut, rhythm{8 * s, 20 * s}, leavesAndTells},
		{"server/preempt", 3, preempting, "n1", "n1", cut, rhythm{15 * s, 40 * s}, leavesAndTells},
		{"server/outages-crontab", 3, backup, "n1", "s1", cut, rhythm{8 * s, 20 * s}, stays},
		{"server/outages-priority", 3, preferred, "n1", "s1", cut, rhythm{8 * s, 20 * s}, stays},

		{"quorum/oldest-flaps", 3, frequent, "n2", "n1", cut, rhythm{7 * s, 10 * s}, isIgnored},
		{"quorum/oldest-stalls", 3, frequent, "n2", "n1", stall, rhythm{7 * s, 10 * s}, isIgnored},
		{"quorum/lossy-standby", 3, frequent, "n2", "n3", lossy, rhythm{}, isIgnored},
		{"quorum/lossy-coordinator", 3, frequent, "n2", "n1", lossy, rhythm{}, isIgnored},

		// The youngest holder is the worst case: it waits for each older node in turn before its leases lapse.
		{"quorum/holder-mtu-3", 3, frequent, "n3", "n3", small, rhythm{}, isShunned},
		{"quorum/holder-mtu-5", 5, frequent, "n5", "n5", small, rhythm{}, isShunned},
		{"quorum/holder-mtu-oldest", 3, frequent, "n1", "n1", small, rhythm{}, isShunned},
		{"quorum/holder-udp-3", 3, frequent, "n3", "n3", onlyUDP, rhythm{}, isShunned},
		{"quorum/holder-udp-5", 5, frequent, "n5", "n5", onlyUDP, rhythm{}, isShunned},
		{"quorum/holder-udp-oldest", 3, frequent, "n1", "n1", onlyUDP, rhythm{}, isShunned},
	}
}

// grace is the time that the cluster has to adapt to the sickness.
func (c sickCase) grace() time.Duration { return max(time.Minute, 2*c.rhythm.period) }

// The other tests heal each fault before they demand progress. In this test, the sound hosts must do the work
// while the fault lasts.
func TestSickHost(t *testing.T) {
	if *sickForFlag == 0 {
		t.Skip("this test runs with -sick-for, as in make soak-sick")
	}
	for _, c := range sickCases() {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			if least := c.grace() + c.work.period + c.work.lasts + tickSlack; *sickForFlag <= least {
				t.Fatalf("-sick-for is %v; this case needs more than %v", *sickForFlag, least)
			}
			course := startSickLab(t, c).observe(*sickForFlag)
			t.Log(course)
			suite.Report(t, "", course.safetyViolations()...)
			for _, target := range c.want {
				suite.Report(t, "", target(course)...)
			}
		})
	}
}

// sickLab is the lab of a sickCase. Its nodes have the default settings.
type sickLab struct {
	*Lab
	sickCase
	t *testing.T
}

// startSickLab starts the lab, and waits until all nodes have joined and the case's holder runs the work.
func startSickLab(t *testing.T, c sickCase) sickLab {
	const defaultTTL, defaultShutdown = 12 * time.Second, 5 * time.Second
	cfg := Config{Nodes: c.hosts, Shutdown: defaultShutdown, Seed: *seedFlag}
	if strings.HasPrefix(c.name, "server/") {
		cfg.Server, cfg.TTL = PostgreSQL(postgres(t)), defaultTTL
	} else {
		cfg.Quorum, cfg.State = c.hosts/2+1, true
	}
	defer queue(c.hosts)()
	l := sickLab{newLab(t, cfg), c, t}
	must(t, l.startServer(within(t)))

	for _, n := range l.Nodes {
		if cfg.Quorum > 0 {
			n.Cluster = l.url(n, joinHosts(c.hosts))
		} else {
			n.Cluster = l.clusterURL(n)
		}
		n.Args = l.args(n)
		must(t, n.Start(Child{}))
		poll(t, n.Name+" to start", func() bool { return n.listeners() > 0 || l.holderHasLease() })
	}
	poll(t, "all nodes in the status", func() bool {
		status, _ := l.status(within(t)) // after an error, status lists no members
		return len(status.Members) == c.hosts
	})
	if cfg.Quorum > 0 { // on a server, the first node already holds the lease
		l.moveWorkToHolder()
	}
	time.Sleep(defaultTTL / 2) // let the nodes become steady: only then can they witness that the server works
	return l
}

func (l sickLab) holderHasLease() bool { return len(l.node(l.holder).logged("lease acquired")) > 0 }

func (l sickLab) node(name string) *Node {
	nodes := l.allNodes()
	return nodes[slices.IndexFunc(nodes, func(n *Node) bool { return n.Name == name })]
}

// operator returns the sound host on which the test runs commands such as status.
func (l sickLab) operator() *Node {
	sound := without(l.Nodes, l.node(l.sick))
	return sound[len(sound)-1]
}

// args returns the arguments of highlander for a node.
func (l sickLab) args(n *Node) []string {
	child, err := n.childCommand(Child{Lasts: l.work.lasts})
	must(l.t, err)
	notify := fmt.Sprintf(`printf '%%s %%s %s %%s\n' "$(date +%%s)" "$HIGHLANDER_STATE" "$HIGHLANDER_MESSAGE_JSON" >>%s`, n.Name, l.path("messages"))
	flags := []string{"--id", n.id(), "--cluster", n.Cluster, "--notify", notify}
	if n.Name == l.holder {
		flags = append(flags, l.work.holderFlags...)
	}
	if l.work.period == 0 {
		return slices.Concat([]string{"serve"}, flags, []string{"--"}, child)
	}

	crontab := l.path(n.Name + ".crontab")
	must(l.t, os.WriteFile(crontab, fmt.Appendf(nil, "# id: job\n@every %v exec %s\n", l.work.period, strings.Join(child, " ")), 0o600))
	return slices.Concat([]string{"cron", "--file", crontab}, flags)
}

// moveWorkToHolder moves the work to the case's holder if necessary, and waits until a child has started there.
func (l sickLab) moveWorkToHolder() {
	var last Line
	hasStarted := func() bool {
		if children, _ := lives(l.record(nil).Ledger); len(children) > 0 {
			last = children[len(children)-1].start
		}
		return last != Line{}
	}
	poll(l.t, "the first child", hasStarted)
	if last.Name() != l.holder {
		l.operator().operate(l.t, "move", l.operator().id(), "--to", l.holder)
		poll(l.t, "a child on "+l.holder, func() bool { return hasStarted() && last.Name() == l.holder })
	}
	must(l.t, pause(l.t.Context(), l.work.period/2)) // the sickness begins between two runs
}

// observe makes the host sick for a time, and then stops the lab.
func (l sickLab) observe(length time.Duration) sickCourse {
	// This interval shares no divisor with the period of any rhythm, so the samples fall into all phases of a
	// rhythm.
	const statusEvery = 13 * time.Second
	course := sickCourse{sickCase: l.sickCase, began: time.Now(), span: Span{now(), now() + length}}
	ctx, cancel := context.WithTimeout(l.t.Context(), length)
	defer cancel()
	healed := make(chan error)
	go func() { healed <- l.keepSick(ctx) }()

	for pause(ctx, statusEvery) == nil {
		at := now()
		if status, err := l.status(ctx); ctx.Err() == nil {
			course.statuses = append(course.statuses, statusSample{at, status, err})
		}
	}
	messages, _ := os.ReadFile(l.path("messages")) // the first message creates the file
	must(l.t, <-healed)

	var err error
	course.record, err = l.Finish(within(l.t))
	must(l.t, err)
	course.messages, err = parseMessages(string(messages))
	must(l.t, err)
	return course
}

// keepSick applies the fault in its rhythm until ctx ends.
func (l sickLab) keepSick(ctx context.Context) error {
	for ctx.Err() == nil {
		end, err := l.fault(l.node(l.sick))
		if err != nil {
			return err
		}
		if l.rhythm == (rhythm{}) {
			<-ctx.Done()
		}
		_ = pause(ctx, l.rhythm.bad) // the loop checks ctx
		if err := end(); err != nil {
			return err
		}
		_ = pause(ctx, l.rhythm.period-l.rhythm.bad)
	}
	return nil
}

// status runs "highlander status" on a sound host. An error contains the command's output.
func (l sickLab) status(ctx context.Context) (status clusterStatus, err error) {
	on := l.operator()
	output, err := on.execute(ctx, []string{l.binary, "status", "--json", "--cluster", on.Cluster})
	if err == nil {
		err = json.Unmarshal(output, &status)
	}
	if err != nil {
		return status, fmt.Errorf("%w: %s", err, strings.Join(strings.Fields(string(output)), " "))
	}
	return status, nil
}
