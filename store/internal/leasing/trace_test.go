package leasing

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"hash"
	"log"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"

	"highlander/internal/test/suite"
)

// To show that a refactoring changes no behaviour, run this before and after it, and compare the files:
//
//	go test ./store/internal/leasing -seeds 2400 -trace-file /tmp/before
var traceFile = flag.String("trace-file", "", "write a hash of what the nodes do in each seed and script to this `file`")

// traceLines collects the lines of the trace file.
var traceLines struct {
	sync.Mutex
	lines []string
}

func TestMain(m *testing.M) {
	debug.SetGCPercent(1000) // the heap is small, so collecting it would take much of the time
	m.Run()
	suite.PrintExcuses()
	if *traceFile == "" {
		return
	}
	slices.Sort(traceLines.lines)
	if err := os.WriteFile(*traceFile, []byte(strings.Join(traceLines.lines, "")), 0o644); err != nil {
		log.Fatal(err)
	}
}

// trace is a hash of all that the nodes of one world or script decide and answer. A nil trace records nothing.
type trace struct {
	hash  hash.Hash
	steps int
}

func newTrace() *trace {
	if *traceFile == "" {
		return nil
	}
	return &trace{hash: sha256.New()}
}

// step records a Ready, and the node's answers after it.
func (t *trace) step(name string, now Instant, n *Node, ready Ready) {
	if t == nil {
		return
	}
	t.add(name, now, ready, n.HasSession(), n.IsHolding(), n.IsRidingOut(), n.RidesOutUntil(), n.SwapTimeout(), n.Neighbour())
	for _, r := range ready.Writes {
		t.add(r.Encode())
	}
	for _, done := range ready.Completed {
		t.add(fmt.Sprint(done.Err))
	}

	const stepsPerInspection = 16 // an inspection costs far more than a step
	if t.steps++; t.steps%stepsPerInspection == 0 {
		report := n.Inspect(LastWrite{}).Report()
		report.Pause.Cause = "" // of two roll calls with the same end, it describes either
		t.add(report, n.Holders(), peersOf(n), n.CanInspectIn(), n.AreAllSilent(), n.CheckMove() == nil)
	}
}

func peersOf(n *Node) map[string]bool {
	peers := map[string]bool{}
	for node := range n.sessions.census.peers {
		peers[node] = true
	}
	return peers
}

func (t *trace) add(values ...any) {
	if err := json.NewEncoder(t.hash).Encode(values); err != nil {
		panic(err)
	}
}

// finish adds the trace to the trace file.
func (t *trace) finish(name string) {
	if t == nil {
		return
	}
	traceLines.Lock()
	defer traceLines.Unlock()
	traceLines.lines = append(traceLines.lines, fmt.Sprintf("%s %d %x\n", name, t.steps, t.hash.Sum(nil)))
}

// sorted sorts the lists of a Ready. Their order comes partly from iterating over maps, so a run
// could not be repeated otherwise.
func sorted(r Ready) Ready {
	sortBy(r.Writes, Record.Key)
	sortBy(r.Writes, Record.Urgency)
	sortBy(r.Updated, func(l Lease) ClaimID { return l.Claim })
	sortBy(r.Lost, func(l Loss) ClaimID { return l.Claim })
	sortBy(r.Granted, func(l Lease) ClaimID { return l.Claim })
	slices.Sort(r.Moved)
	slices.Sort(r.Released)
	sortBy(r.Messages, func(m Message) ClaimID { return m.Claim })
	sortBy(r.Completed, func(c Completion) OperationID { return c.Operation })
	sortBy(r.Paused, func(p Pause) string { return p.ID })
	sortBy(r.Unreadable, func(u Unreadable) string { return u.Key })
	return r
}

func sortBy[T any, K cmp.Ordered](list []T, key func(T) K) {
	slices.SortStableFunc(list, func(a, b T) int { return cmp.Compare(key(a), key(b)) })
}
