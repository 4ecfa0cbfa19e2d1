package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"runtime/pprof"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/go-redsync/redsync/v4"

	"highlander"
	"highlander/cron"
	"highlander/cron/jobset"
	"highlander/internal/base/retry"
)

// setMode is the only argument of a process that is a replica of a jobSet. It reads its setSetup from standard input.
const setMode = "__set"

// The events of a replica.
const (
	eventReady   = "ready"   // it has joined the cluster
	eventServing = "serving" // it serves all jobs
	eventRun     = "run"     // a run has started
)

// setSetup describes a replica.
type setSetup struct {
	Who, URL     string
	Number, Jobs int
	Origin       time.Time // the ticks are whole periods after it
	Period       time.Duration
	Events       string // the file that all replicas append their events to
	Files        string // the beginning of the paths of logs and profiles
	IsProfiled   bool
}

func (s setSetup) file(extension string) string {
	return fmt.Sprintf("%s-replica-%d.%s", s.Files, s.Number+1, extension)
}

// tickAt returns the latest tick up to now.
func (s setSetup) tickAt(now time.Time) time.Time {
	return s.Origin.Add(now.Sub(s.Origin).Truncate(s.Period))
}

// schedule returns the ticks in six fields, which begin with the second.
func (s setSetup) schedule() string {
	period := int(s.Period.Seconds())
	return fmt.Sprintf("%d-59/%d * * * * *", s.Origin.Second()%period, period)
}

// setReplica is a replica, as the benchmark sees it.
type setReplica struct {
	process *os.Process
	log     string
	exited  chan struct{}
	events  map[string]time.Time
}

// startSetReplica starts a replica, which is killed when ctx ends. It calls fail if the replica exits with an error.
func startSetReplica(ctx context.Context, s setSetup, fail func(error)) (*setReplica, error) {
	exe, exeErr := os.Executable()
	setup, setupErr := json.Marshal(s)
	logFile, err := os.Create(s.file("log"))
	if err := errors.Join(exeErr, setupErr, err); err != nil {
		return nil, err
	}
	defer func() { _ = logFile.Close() }()
	cmd := exec.CommandContext(ctx, exe, setMode)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(setup), os.Stderr, logFile
	if err := cmd.Start(); err != nil {
		return nil, err
	}

	r := &setReplica{process: cmd.Process, log: logFile.Name(), exited: make(chan struct{}), events: map[string]time.Time{}}
	go func() {
		defer close(r.exited)
		if err := cmd.Wait(); err != nil {
			fail(fmt.Errorf("replica %d: %w", s.Number+1, err))
		}
	}()
	return r, nil
}

func (r *setReplica) stop() { _ = r.process.Signal(syscall.SIGTERM) } // it may have exited

func (r *setReplica) hasExited() bool {
	select {
	case <-r.exited:
		return true
	default:
		return false
	}
}

func (r *setReplica) cpuTime() time.Duration { return cpuTime(r.process.Pid) }

func (r *setReplica) peakMemory() int64 {
	return 1024 * int64(procField(fmt.Sprintf("/proc/%d/status", r.process.Pid), "VmHWM:"))
}

// setMain becomes a replica in a process that was started as one, and then does not return.
func setMain() {
	if len(os.Args) != 2 || os.Args[1] != setMode {
		return
	}
	if err := new(setProgram).run(); err != nil {
		fmt.Println("replica:", err) // standard error is its log
		os.Exit(1)
	}
	os.Exit(0)
}

// setProgram is a replica, in its own process.
type setProgram struct {
	setSetup
	events *os.File
}

func (p *setProgram) run() (err error) {
	if err := json.NewDecoder(os.Stdin).Decode(&p.setSetup); err != nil {
		return err
	}
	if p.events, err = os.OpenFile(p.Events, os.O_WRONLY|os.O_APPEND, 0); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	if p.IsProfiled {
		cpu, cpuErr := os.Create(p.file("cpu"))
		heap, heapErr := os.Create(p.file("heap"))
		if err := errors.Join(cpuErr, heapErr, pprof.StartCPUProfile(cpu)); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
		context.AfterFunc(ctx, func() { _ = pprof.WriteHeapProfile(heap) })
	}
	if p.Who == gocronLocker {
		return p.serveGocron(ctx)
	}
	return p.serveSet(ctx)
}

// tell appends an event to the file. The subject is the number of the replica or, for a run, of its job.
func (p *setProgram) tell(event string, subject int, tick time.Time) {
	if _, err := fmt.Fprintln(p.events, event, subject, time.Now().UnixNano(), tick.Unix()); err != nil {
		log.Fatal(err)
	}
}

func (p *setProgram) runJob(ctx context.Context, job int, tick time.Time) error {
	p.tell(eventRun, job, tick)
	retry.Sleep(ctx, runTime)
	return nil
}

func (p *setProgram) serveGocron(ctx context.Context) error {
	jobs := map[string]gocron.Task{}
	for i := range p.Jobs {
		jobs[strconv.Itoa(i)] = gocron.NewTask(func(ctx context.Context) error { return p.runJob(ctx, i, p.tickAt(time.Now())) })
	}
	return runGocron(ctx, p.URL, p.schedule(), jobs, func() {
		p.tell(eventReady, p.Number, time.Time{})
		p.tell(eventServing, p.Number, time.Time{})
	}, redsync.WithTimeoutFactor(1))
}

func (p *setProgram) serveSet(ctx context.Context) error {
	cluster, err := openURL(p.URL)
	if err != nil {
		return err
	}
	defer func() { _ = cluster.Close() }()

	listed := make(chan struct{})
	isListed := sync.OnceFunc(func() { close(listed) })
	set := jobset.Wrap(cluster, jobset.Set{ID: "bench", List: func(context.Context) ([]cron.Job, error) {
		isListed()
		jobs := make([]cron.Job, p.Jobs)
		for i := range jobs {
			jobs[i] = cron.Job{ID: strconv.Itoa(i), Schedule: p.schedule() + " *"}
			jobs[i].Run = func(ctx context.Context) error { return p.runJob(ctx, i, cron.TickOf(ctx)) }
		}
		return jobs, nil
	}})
	go p.tellProgress(ctx, cluster, listed)
	if err := set.Serve(ctx); !errors.Is(err, highlander.ErrShutdown) {
		return err
	}
	return nil
}

// tellProgress tells when the node has read the cluster, and when it has the leases of the set and of all jobs.
func (p *setProgram) tellProgress(ctx context.Context, cluster highlander.Cluster, listed <-chan struct{}) {
	awaitLeases := func(count int) bool {
		for {
			holders, err := cluster.Holders(ctx)
			holders = slices.DeleteFunc(holders, func(h highlander.Holder) bool { return h.Node != cluster.Node() })
			if err == nil && len(holders) >= count {
				return true
			}
			if !retry.Sleep(ctx, 20*ms+time.Duration(p.Jobs)*20*time.Microsecond) { // a call takes longer with more jobs
				return false
			}
		}
	}
	if !awaitLeases(0) {
		return
	}
	p.tell(eventReady, p.Number, time.Time{})
	<-listed
	if awaitLeases(p.Jobs + 1) {
		p.tell(eventServing, p.Number, time.Time{})
	}
}
