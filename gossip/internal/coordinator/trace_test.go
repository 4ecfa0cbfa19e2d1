package coordinator

import (
	"flag"
	"fmt"
	"os"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

// A refactoring must not change what the nodes do. To check that, run the tests with -trace-file
// before and after it, and compare the two files.
var traceFile = flag.String("trace-file", "", "write a hash of all that the nodes do to this `file`, one line for each seed")

var traces struct {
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
	slices.Sort(traces.lines)
	if err := os.WriteFile(*traceFile, []byte(strings.Join(traces.lines, "")), 0o644); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// startRecording gives the world a line in the trace file, if there is one.
func (w *world) startRecording(t *testing.T) {
	if *traceFile == "" {
		return
	}
	w.recorder = new(traceHash)
	t.Cleanup(func() {
		traces.Lock()
		defer traces.Unlock()
		traces.lines = append(traces.lines, fmt.Sprintf("%s %d %016x\n", t.Name(), w.seed, *w.recorder))
	})
}

// record adds values to the hash, with the time.
func (w *world) record(values ...any) {
	if w.recorder != nil {
		w.recorder.mix(uint64(w.now))
		w.recorder.add(reflect.ValueOf(values))
	}
}

// recordTurn records what a node has decided, and its answers to the queries without side effects.
func (p *process) recordTurn(r Ready) {
	if reflect.ValueOf(r).IsZero() {
		return
	}
	n := p.node
	p.w.record(p.name, r, n.Clock(), n.Coordinator().Name, n.Members(), n.Hints(),
		n.SlowPeers(), n.SilentPeers(), n.Awaited(), n.SideWait(), n.LeasesLapseAt(),
		n.IsStarved(), n.IsDurable(), n.HasCheckpoints(), n.StreamGrace(n.Upstream()))
	for _, id := range []string{"id", "a", "b"} { // the ids of most tests
		p.w.record(n.Holders(id))
	}
}

// traceHash is a hash of Go values. Encoding them as text would take longer than the simulation.
type traceHash uint64

func (h *traceHash) mix(x uint64) { *h = (*h ^ *h>>29 ^ traceHash(x) + 1) * 0x9e3779b97f4a7c15 }

func (h *traceHash) add(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		h.mix(0)
		if !v.IsNil() && v.Type() != reflect.TypeFor[*time.Location]() { // a zone is loaded lazily
			h.add(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if !v.Field(i).IsZero() { // a new field that is unused leaves the hash alone
				h.add(reflect.ValueOf(v.Type().Field(i).Name))
				h.add(v.Field(i))
			}
		}
	case reflect.Slice:
		h.mix(uint64(v.Len()))
		for i := range v.Len() {
			h.add(v.Index(i))
		}
	case reflect.String:
		h.mix(uint64(v.Len()))
		for _, b := range []byte(v.String()) {
			h.mix(uint64(b))
		}
	case reflect.Map:
		h.add(reflect.ValueOf(fmt.Sprint(v))) // sorted by key
	case reflect.Bool:
		h.mix(0)
		if v.Bool() {
			h.mix(1)
		}
	case reflect.Int, reflect.Int64:
		h.mix(uint64(v.Int()))
	default:
		h.mix(v.Uint())
	}
}
