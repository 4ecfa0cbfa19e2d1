// Command app stands in for the user's programs in the images of the test cluster. The name under
// which it is called selects one. Each prints what it does, and reports it to a test, if one listens.
//
// The environment makes a program misbehave:
//
//	FAILS=1          a worker or a migration exits with 1 at once
//	FAILS_AFTER=30s  it exits with 1 after this time
//	PROXY_AFTER=3s   it exits with 1 at once until this long after its first start in the pod
//	CONFIG=/a/file   it exits with 1 at once unless the file says "valid"
//	LISTEN_AFTER=8s  a server takes this long to open its port
//	DRAIN_TIME=20s   web closes its port at SIGTERM, and exits this much later
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"highlander/tests/platforms/pods"
)

const (
	workInterval    = 10 * time.Millisecond
	requestInterval = 20 * time.Millisecond
	askInterval     = 100 * time.Millisecond

	// stopTime is how long work goes on after SIGTERM, so that a lease that is released too early
	// causes an overlap.
	stopTime = 300 * time.Millisecond
)

var programs = map[string]func(context.Context) error{
	"api":     api,
	"client":  client,
	"migrate": migrate,
	"pause":   pause,
	"report":  report,
	"web":     web,
	"worker":  worker,
}

func main() {
	program, ok := programs[filepath.Base(os.Args[0])]
	if !ok {
		log.Fatalf("no program is called %s", os.Args[0])
	}
	misbehave()

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := program(ctx); err != nil {
		log.Fatal(err)
	}
}

// misbehave ends the process as the environment says.
func misbehave() {
	if os.Getenv("FAILS") != "" {
		log.Fatal("this release is broken")
	}
	if d := durationOf("FAILS_AFTER"); d > 0 {
		time.AfterFunc(d, func() { log.Fatal("this release has failed late") })
	}
	if d := durationOf("PROXY_AFTER"); d > 0 {
		const firstStart = "/dev/shm/first-start"
		_ = os.Mkdir(firstStart, 0o700) // it exists at later starts
		if info, err := os.Stat(firstStart); err != nil || time.Since(info.ModTime()) < d {
			log.Fatal("the proxy refuses connections")
		}
	}
	if path := os.Getenv("CONFIG"); path != "" {
		if config, err := os.ReadFile(path); string(config) != "valid" {
			log.Fatalf("bad configuration %q: %v", config, err)
		}
	}
}

// pause is the process that holds a pod's namespaces.
func pause(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

// worker works until it is stopped.
func worker(ctx context.Context) error {
	return work(ctx, newRun(os.Getenv("HIGHLANDER_ID")))
}

// work extends and reports a run until it is stopped.
func work(ctx context.Context, run pods.Run) error {
	log.Printf("working on %s with token %d", run.Work, run.Token)

	var stopAt time.Time
	for ; stopAt.IsZero() || time.Now().Before(stopAt); time.Sleep(workInterval) {
		run.Until = time.Now()
		send(run)
		if ctx.Err() != nil && stopAt.IsZero() {
			stopAt = time.Now().Add(stopTime)
		}
	}
	return nil
}

// migrate works for a second.
func migrate(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return worker(ctx)
}

// report is a scheduled job.
func report(context.Context) error {
	run := newRun(os.Getenv("HIGHLANDER_ID"))
	run.Tick = os.Getenv("HIGHLANDER_TICK")
	log.Printf("report for %s", run.Tick)
	send(run)
	return nil
}

// api is a worker that answers requests.
func api(ctx context.Context) error {
	run := newRun(os.Getenv("HIGHLANDER_ID")) // first, so that all of LISTEN_AFTER is within the run
	go serve(context.WithoutCancel(ctx))
	return work(ctx, run)
}

// serve answers requests on port 8080 with this process's pod and token, until ctx ends.
func serve(ctx context.Context) {
	time.Sleep(durationOf("LISTEN_AFTER"))
	server := &http.Server{Addr: ":8080", Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(newRun("")) // the client notices
	})}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		log.Fatal(err)
	}
}

// client calls the Service that its argument names at a steady rate, and reports each result.
func client(ctx context.Context) error {
	service := os.Args[1]
	var requests sync.WaitGroup
	for i := 1; ctx.Err() == nil; i++ {
		requests.Go(func() {
			failure := newRun(pods.FailureOf + service)
			var answer pods.Run
			if err := get(ctx, "http://"+service+"/", &answer); err != nil {
				log.Print(err)
				failure.Tick = fmt.Sprintf("request %d: %v", i, err)
				send(failure)
				return
			}
			answer.Work = pods.AnswerOf + service
			send(answer)
		})
		time.Sleep(requestInterval)
	}
	requests.Wait()
	return nil
}

// web runs on every replica. It asks its sidecar, and reports the time for which each yes holds.
func web(stopping context.Context) error {
	start := newRun(pods.StartOf)
	start.Work += start.Pod
	send(start)
	go serve(stopping)

	// While it drains, it still asks.
	ctx, exit := context.WithCancel(context.WithoutCancel(stopping))
	defer exit()
	context.AfterFunc(stopping, func() { time.AfterFunc(durationOf("DRAIN_TIME"), exit) })

	for leading := false; ctx.Err() == nil; time.Sleep(askInterval) {
		var answer struct {
			ID      string
			Leader  bool
			Token   string
			ValidMS int `json:"valid_ms"`
		}
		asked := time.Now()
		_ = get(ctx, "http://127.0.0.1:4040/leader", &answer) // no answer is a no
		if answer.Leader != leading {
			leading = answer.Leader
			log.Printf("leading: %t", leading)
		}

		run := newRun(answer.ID)
		run.Token, _ = strconv.ParseUint(answer.Token, 10, 64) // the test refuses a zero
		run.Until = asked.Add(time.Duration(answer.ValidMS) * time.Millisecond)
		if leading && run.Until.After(run.From) {
			send(run)
		}
	}
	return nil
}

// get decodes the JSON at a URL, which it requests on a new connection.
func get[T any](ctx context.Context, url string, answer *T) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	request.Close = true

	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(body, answer); err != nil {
		return fmt.Errorf("%s answered %q: %w", url, body, err)
	}
	return nil
}

// durationOf returns the duration in an environment variable, or zero.
func durationOf(variable string) time.Duration {
	d, err := time.ParseDuration(cmp.Or(os.Getenv(variable), "0"))
	if err != nil {
		log.Fatalf("%s: %v", variable, err)
	}
	return d
}

// newRun returns a run of this process that begins and ends now.
func newRun(work string) pods.Run {
	pod, _ := os.Hostname()                                              // never fails on Linux
	token, _ := strconv.ParseUint(os.Getenv("HIGHLANDER_TOKEN"), 10, 64) // not every program has one
	now := time.Now()
	return pods.Run{Work: work, Pod: pod, Token: token, From: now, Until: now}
}

// send reports a run to the test. It ignores errors: in a cluster that is used by hand, nothing listens.
func send(run pods.Run) {
	if conn, err := net.Dial("udp", pods.WitnessAddr); err == nil {
		_ = json.NewEncoder(conn).Encode(run)
		_ = conn.Close()
	}
}
