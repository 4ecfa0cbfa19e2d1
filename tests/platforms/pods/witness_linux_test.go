package pods

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// witness collects the runs that the programs in the pods report.
type witness struct {
	mu      sync.Mutex
	runs    []Run
	changed chan struct{} // closed and replaced when a run is added
}

func (c *cluster) startWitness(t *testing.T) *witness {
	var conn *net.UDPConn
	must(t, c.inNetwork(func() (err error) {
		conn, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.MustParseAddrPort(WitnessAddr)))
		return err
	}))
	must(t, enlargeBuffer(conn))

	w := &witness{changed: make(chan struct{})}
	var receiving sync.WaitGroup
	receiving.Go(func() {
		for packet := make([]byte, 1<<16); ; {
			n, err := conn.Read(packet)
			if err != nil {
				return
			}
			var run Run
			if err := json.Unmarshal(packet[:n], &run); err != nil {
				t.Errorf("the report %q: %v", packet[:n], err)
				return
			}
			w.add(run)
		}
	})
	t.Cleanup(func() {
		_ = conn.Close()
		receiving.Wait()
	})
	return w
}

// enlargeBuffer makes room for the reports of many seconds. The default buffer overflows if this
// process stalls for a third of a second, and some runs are reported only once.
func enlargeBuffer(conn *net.UDPConn) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var setErr error
	err = raw.Control(func(fd uintptr) { // SetReadBuffer is limited to net.core.rmem_max
		setErr = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 16<<20)
	})
	return errors.Join(err, setErr)
}

func (w *witness) add(report Run) {
	w.mu.Lock()
	defer w.mu.Unlock()

	i := slices.IndexFunc(w.runs, func(r Run) bool {
		return r.Work == report.Work && r.Pod == report.Pod && r.Token == report.Token && r.Tick == report.Tick
	})
	if i < 0 || report.Tick != "" { // a job reports once
		w.runs = append(w.runs, report)
		close(w.changed)
		w.changed = make(chan struct{})
	} else if report.Until.After(w.runs[i].Until) {
		w.runs[i].Until = report.Until
	}
}

// of returns the runs of some work in the order of their starts, and a channel that is closed when
// there may be more.
func (w *witness) of(work string) ([]Run, <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()

	runs := slices.DeleteFunc(slices.Clone(w.runs), func(r Run) bool { return r.Work != work })
	slices.SortFunc(runs, func(a, b Run) int { return a.From.Compare(b.From) })
	return runs, w.changed
}

func (n namespace) runs(work string) []Run {
	runs, _ := n.witness.of(work)
	return runs
}

// awaitRun returns the latest run of some work, once that fulfills a condition.
func (n namespace) awaitRun(work, what string, ok func(Run) bool) Run {
	n.t.Helper()
	for timeout := time.After(patience); ; {
		runs, changed := n.witness.of(work)
		if len(runs) > 0 && ok(runs[len(runs)-1]) {
			return runs[len(runs)-1]
		}

		select {
		case <-changed:
		case <-timeout:
			n.t.Fatalf("%s has no run %s:\n%s", work, what, describe(runs...))
		}
	}
}

// current returns the latest run of some work, once there is one.
func (n namespace) current(work string) Run {
	n.t.Helper()
	return n.awaitRun(work, "at all", func(Run) bool { return true })
}

// working returns a run of some work that is still going.
func (n namespace) working(work string) Run {
	n.t.Helper()
	since := time.Now()
	if !poll(func() bool { return n.current(work).Until.After(since) }) {
		n.t.Fatalf("%s does not run:\n%s", work, describe(n.runs(work)...))
	}
	return n.current(work)
}

// next waits until another lease has followed that of a run.
func (n namespace) next(after Run) Run {
	n.t.Helper()
	return n.awaitRun(after.Work, "after that of "+after.Pod, func(r Run) bool { return r.Token != after.Token || r.Pod != after.Pod })
}

// onNewPod waits until the latest run of some work is on none of the old pods.
func (n namespace) onNewPod(work string, old []string) Run {
	n.t.Helper()
	return n.awaitRun(work, "on a new pod", func(r Run) bool { return !slices.Contains(old, r.Pod) })
}

// checkOneAtATime checks that no runs of some work overlap, and that their tokens grow.
func (n namespace) checkOneAtATime(work string) {
	n.t.Helper()
	var last Run
	for _, run := range n.runs(work) {
		if !run.From.After(last.Until) {
			n.t.Errorf("%s ran twice at once:\n%s", work, describe(last, run))
		}
		if run.Token <= last.Token {
			n.t.Errorf("the token of %s did not grow:\n%s", work, describe(last, run))
		}
		last = run
	}
}

func describe(runs ...Run) string {
	const clock = "15:04:05.000"
	var text strings.Builder
	for _, r := range runs {
		fmt.Fprintf(&text, "%s to %s on %s, token %d %s\n", r.From.Format(clock), r.Until.Format(clock), r.Pod, r.Token, r.Tick)
	}
	return text.String()
}
