package highlander_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"highlander"
	"highlander/cron"
	"highlander/gossip"
	"highlander/highlandertest"
	"highlander/internal/test/suite"
)

// These tests have a supervisor at the top of a program, with singletons and jobs as its children.

func TestJobsDrainTogetherBeforeEarlierChildrenStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		node := highlandertest.New().Node("a")
		job := func(id string) highlander.Service {
			return cron.Wrap(node, cron.Job{ID: id, Schedule: "* * * * *", Run: stopsIn(tl, id, 0).Serve})
		}
		app := oneForOne(stopsIn(tl, "pool", 0), job("1"), job("2"), oneForOne(job("3"), oneForOne(job("4"))), job("5"))

		if took, err := serveFor(t, app, 70*time.Second); err != nil || took != 70*time.Second+cron.DefaultDrain {
			t.Errorf("Serve returned %v after %v, want nil after one drain", err, took)
		}
		want := []string{"1m30s pool told: shutdown"}
		for id := range 5 {
			want = append(want, fmt.Sprintf("1m30s %d told: shutdown", id+1))
		}
		tl.mustHave(t, want...)
	})
}

func TestSingletonsTakeNoWorkWhileLaterChildrenStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		node := highlandertest.New().Node("a")
		job := cron.Wrap(node, cron.Job{ID: "job", Schedule: "* * * * *", Run: func(context.Context) error {
			tl.add("tick")
			return nil
		}})
		relay := highlander.Wrap(node, highlander.ChildSpec{ID: "relay", Service: stopsIn(tl, "relay", 0).Service})
		app := oneForOne(relay, oneForOne(stopsIn(tl, "pool", 0), oneForOne(job)), stopsIn(tl, "web", 4*time.Second))

		if _, err := serveFor(t, app, 58*time.Second); err != nil {
			t.Error(err)
		}
		tl.mustHave(t, "58s relay told: shutdown", "58s web told: shutdown", "1m2s pool told: shutdown")
	})
}

// The singleton stops at once, and its supervisor is told only when the slow sibling has stopped.
func TestSubtreeWhoseSingletonHasDrainedIsRestarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		worker := highlander.Wrap(highlandertest.New().Node("a"), highlander.ChildSpec{ID: "worker", Service: stopsIn(tl, "worker", 0).Service})
		warmUp := highlander.Child{Service: failsAfter(0), Restart: highlander.Temporary}
		app := highlander.Supervise(highlander.OneForAll, oneForOne(warmUp, worker), stopsIn(tl, "web", time.Second), failsAfter(time.Minute))

		if _, err := serveFor(t, app, 90*time.Second); err != nil {
			t.Error(err)
		}
		tl.mustHave(t, "1m0s worker told: shutdown", "1m0s web told: shutdown", "1m30s worker told: shutdown", "1m30s web told: shutdown")
	})
}

func TestFunctionWhoseSingletonHasDrainedDoesNotFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		worker := highlander.Wrap(highlandertest.New().Node("a"), highlander.ChildSpec{ID: "worker", Service: stopsIn(tl, "worker", 0).Service})
		app := oneForOne(oneForOne(named("function", oneForOne(worker).Serve)), stopsIn(tl, "web", time.Second))
		app.Logger = logTo(tl, slog.LevelWarn)

		if _, err := serveFor(t, app, time.Minute); err != nil {
			t.Error(err)
		}
		tl.mustHave(t, "1m0s worker told: shutdown", "1m0s web told: shutdown")
	})
}

func TestClosedClusterEndsTheSupervisor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		node := highlandertest.New().Node("a")
		job := cron.Wrap(node, cron.Job{ID: "job", Schedule: "@daily", Run: untilStopped})
		time.AfterFunc(time.Second, func() { _ = node.Close() })

		_, err := serveFor(t, oneForOne(stopsIn(tl, "web", 0), oneForOne(job)), time.Hour)
		if !errors.Is(err, highlander.ErrClosed) || errors.Is(err, highlander.ErrTooManyRestarts) {
			t.Errorf("error is %v, want ErrClosed without a restart", err)
		}
		tl.mustBe(t, "1s web told: shutdown")
	})
}

func TestSingletonThatGivesUpBecomesAStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := highlandertest.New()
		broken := highlander.Wrap(cluster.Node("a"), highlander.ChildSpec{ID: "worker", Service: oneForOne(failsAfter(time.Second))}, highlander.WithBackoff(0))
		served := make(chan error)
		go func() { served <- oneForOne(broken).Serve(t.Context()) }()
		t.Cleanup(func() {
			if err := <-served; err != nil {
				t.Errorf("the program has ended with %v", err)
			}
		})
		synctest.Wait()

		sound := replica(t, cluster.Node("b"), untilStopped)
		time.Sleep(time.Minute)
		mustBeIn(t, sound, highlander.Running)
		mustBeIn(t, broken, highlander.Waiting)
	})
}

func TestSingletonWithoutBackoffThatKeepsGivingUpEndsTheSupervisor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := highlander.Wrap(highlandertest.New().Node("a"), highlander.ChildSpec{ID: "worker", Service: failsAfter(time.Second)}, highlander.WithBackoff(0))
		_, err := serveFor(t, oneForOne(broken), time.Hour)
		mustMatch(t, err, highlander.ErrTooManyRestarts, errBoom)
		mustSay(t, err, `highlander: too many restarts of child "worker": more than 3 within 5s; the last failure: boom`)
	})
}

func TestSingletonThatIsDoneIsNotRunAgain(t *testing.T) {
	for _, result := range []error{nil, errBoom} {
		runs := 0
		migrate := highlander.ServiceFunc(func(context.Context) error {
			runs++
			return result
		})
		spec := highlander.ChildSpec{ID: "migrate", Service: migrate, Restart: highlander.Temporary}
		err := oneForOne(highlander.Wrap(highlandertest.New().Node("a"), spec, highlander.WithReleaseWhenDone())).Serve(t.Context())
		if !errors.Is(err, result) || runs != 1 {
			t.Errorf("Serve returned %v after %d runs, want %v after one", err, runs, result)
		}
	}
}

func TestProgramOutlastsAShortFaultOfItsWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		worker := named("worker", func(ctx context.Context) error {
			if time.Since(tl.start) < 500*time.Millisecond {
				return errBoom
			}
			return stopsIn(tl, "worker", 0).Serve(ctx)
		})
		pipeline := highlander.Wrap(highlandertest.New().Node("a"), highlander.ChildSpec{ID: "pipeline", Service: oneForOne(worker)})

		if _, err := serveFor(t, oneForOne(oneForOne(pipeline), stopsIn(tl, "web", 0)), time.Minute); err != nil {
			t.Error(err)
		}
		tl.mustHave(t, "1m0s web told: shutdown", "1m0s worker told: shutdown")
	})
}

func TestSingletonBehindAFunctionHasNoBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := highlander.Wrap(highlandertest.New().Node("a"), highlander.ChildSpec{ID: "worker", Service: failsAfter(0)})
		_, err := serveFor(t, oneForOne(named("function", broken.Serve)), time.Hour)
		mustMatch(t, err, highlander.ErrTooManyRestarts)
	})
}

func TestSingletonsUseTheLoggerOfTheirSupervisor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var inherited, own bytes.Buffer
		node := highlandertest.New().Node("a")
		wrap := func(id string, service highlander.Service, opts ...highlander.Option) highlander.Service {
			return highlander.Wrap(node, highlander.ChildSpec{ID: id, Service: service}, opts...)
		}
		app := oneForOne(oneForOne(wrap("outer", oneForOne(wrap("inner", oneForOne())))), wrap("own", oneForOne(), textLogger(&own, slog.LevelInfo)))
		app.Logger = slog.New(slog.NewTextHandler(&inherited, nil))
		if _, err := serveFor(t, app, time.Second); err != nil {
			t.Fatal(err)
		}

		for id, log := range map[string]*bytes.Buffer{"outer": &inherited, "inner": &inherited, "own": &own} {
			if want := `"lease acquired" id=` + id; !strings.Contains(log.String(), want) {
				t.Errorf("%s is missing in\n%s", want, log)
			}
		}
	})
}

// treeHostEnv makes the test binary a replica on the host "broken" or "sound". It joins the
// addresses in its arguments, and ends with its standard input.
const treeHostEnv = "HIGHLANDER_TEST_TREE_HOST"

func runTreeReplica(host string) (exitCode int) {
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stdout, nil)))
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()

	cluster, err := gossip.Join(ctx, gossip.Config{Name: host, Label: "tree-test", Bind: "127.0.0.1:0", Join: os.Args[1:]})
	if err != nil {
		fmt.Println(err)
		return 1
	}
	defer func() { _ = cluster.Close() }()
	fmt.Println("address", cluster.Addr())

	reader := named("reader", func(ctx context.Context) error {
		// The fault begins when there is a standby, so that the first escalation has to move the tree.
		for host == "broken" && ctx.Err() == nil {
			if holder, _ := cluster.Lookup(ctx, "pipeline"); holder.Next != "" {
				return errBoom
			}
			select {
			case <-time.After(10 * time.Millisecond):
			case <-ctx.Done():
			}
		}
		fmt.Println("reading on", host)
		return untilStopped(ctx)
	})
	tree := highlander.Supervise(highlander.OneForAll, highlander.Child{Name: "ingest", Service: oneForOne(reader)}, named("writer", untilStopped))
	if err := highlander.Serve(ctx, cluster, "pipeline", tree.Serve); err != nil {
		fmt.Println(err)
		return 1
	}
	return 0
}

// treeReplica is a process of runTreeReplica.
type treeReplica struct {
	cmd    *exec.Cmd
	stdin  io.Closer
	stdout *bufio.Scanner
	output string // so far
}

func startTreeReplica(t *testing.T, host string, join ...string) *treeReplica {
	suite.NeedCI(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	r := &treeReplica{cmd: exec.CommandContext(ctx, self, join...)}
	r.cmd.Env = append(os.Environ(), treeHostEnv+"="+host, "GORACE=atexit_sleep_ms=0")
	r.cmd.Stderr = os.Stderr
	t.Cleanup(func() {
		cancel()
		_ = r.cmd.Wait()
	})

	if r.stdin, err = r.cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	stdout, err := r.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	r.stdout = bufio.NewScanner(stdout)
	if err := r.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return r
}

// await returns what follows text in the next line that has it.
func (r *treeReplica) await(t *testing.T, text string) string {
	t.Helper()
	for r.stdout.Scan() {
		r.output += r.stdout.Text() + "\n"
		if _, rest, ok := strings.Cut(r.stdout.Text(), text); ok {
			return rest
		}
	}
	t.Fatalf("the replica has ended without printing %q:\n%s", text, r.output)
	return ""
}

func TestTreeWhoseWorkerIsBrokenOnOneHostEndsUpOnAnother(t *testing.T) {
	suite.Quick(t)
	t.Parallel()
	broken := startTreeReplica(t, "broken")
	address := broken.await(t, "address ")
	broken.await(t, "child started")

	sound := startTreeReplica(t, "sound", address)
	sound.await(t, "reading on sound")
	if line := broken.await(t, `msg="child failed" `); !strings.Contains(line, "pipeline/ingest/reader") {
		t.Errorf("the failure does not name the worker: %s", line)
	}
	if restarts := strings.Count(broken.output, "restarting it"); restarts != highlander.DefaultMaxRestarts {
		t.Errorf("the broken host has made %d restarts:\n%s", restarts, broken.output)
	}

	for _, r := range []*treeReplica{broken, sound} {
		_ = r.stdin.Close()
		if err := r.cmd.Wait(); err != nil {
			t.Errorf("a replica has ended with %v:\n%s", err, r.output)
		}
	}
}
