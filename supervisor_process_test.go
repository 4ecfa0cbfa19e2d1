package highlander_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"highlander"
	"highlander/gossip"
	"highlander/internal/test/suite"
)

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
