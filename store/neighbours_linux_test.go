package store_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"highlander"
	"highlander/internal/hooks"
	"highlander/internal/sys/boottime"
	"highlander/internal/sys/lifefile"
	"highlander/internal/test/suite"
	"highlander/store"
	"highlander/store/storetest"
)

// lifeEnv makes the test binary hold a life file: its arguments are lifefile.Base and the node.
const lifeEnv = "HIGHLANDER_TEST_LIFE"

func TestMain(m *testing.M) {
	if os.Getenv(lifeEnv) == "" {
		os.Exit(m.Run())
	}

	lifefile.Base = os.Args[1]
	if _, err := lifefile.Create(os.Args[2]); err != nil {
		panic(err)
	}
	fmt.Println("ready")
	_, _ = io.Copy(io.Discard, os.Stdin)
}

// host is a server in memory, and nodes in real time that share a directory of life files. Their
// sessions do not expire during a test.
type host struct {
	*testing.T
	server *storetest.Server
}

func newHost(t *testing.T) *host {
	t.Helper()
	base, err := os.MkdirTemp("/dev/shm", "highlander-test-")
	suite.Need(t, "shm", err)
	usual := lifefile.Base
	lifefile.Base = base
	t.Cleanup(func() {
		lifefile.Base = usual
		_ = os.RemoveAll(base)
	})
	return &host{T: t, server: storetest.NewServer()}
}

func (h *host) must(err error) {
	h.Helper()
	if err != nil {
		h.Fatal(err)
	}
}

func (h *host) open(client store.Store, opts ...store.Option) *store.Cluster {
	c, err := store.New(client, store.Options{TTL: 10 * time.Minute, Logger: suite.Logger()}.With(opts...))
	h.must(err)
	h.Cleanup(func() { _ = c.Close() })
	return c
}

func (h *host) acquire(c *store.Cluster, id string) highlander.Lease {
	h.Helper()
	ctx, cancel := context.WithTimeout(h.Context(), time.Minute)
	defer cancel()
	lease, err := c.Acquire(ctx, id, highlander.AcquireOptions{})
	h.must(err)
	return lease
}

// startHolder starts a node that holds "id", and whose life file belongs to a process that kill ends.
func (h *host) startHolder() (node string, kill func()) {
	client := h.server.Open()
	c := h.open(client, store.WithoutProof())
	cmd := exec.Command(os.Args[0], lifefile.Base, c.Node())
	cmd.Env, cmd.Stderr = append(os.Environ(), lifeEnv+"=1"), os.Stderr
	_, inErr := cmd.StdinPipe()
	output, outErr := cmd.StdoutPipe()
	h.must(errors.Join(inErr, outErr, cmd.Start()))
	end := func() { _, _ = cmd.Process.Kill(), cmd.Wait() }
	h.Cleanup(end)

	_, err := bufio.NewReader(output).ReadString('\n')
	h.must(err)
	h.acquire(c, "id")
	return c.Node(), func() {
		h.Cleanup(client.CutSend())
		end()
	}
}

func (h *host) mustHaveFiles(want int) {
	h.Helper()
	if files, _ := filepath.Glob(filepath.Join(lifefile.Base, "*", "*")); len(files) != want {
		h.Errorf("the life files are %q, want %d", files, want)
	}
}

func TestNeighbourEndsTheSessionOfADeadNode(t *testing.T) {
	for name, runsBefore := range map[string]bool{"running replica": true, "restarted process": false} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			dead, kill := h.startHolder()
			next := h.open(h.server.Open())
			if runsBefore {
				h.acquire(next, "other id")
			}

			kill()
			h.acquire(next, "id")
			report, err := next.Inspect(t.Context())
			h.must(err)
			if history := report.IDs[0].History; len(history) != 1 || history[0].Node != dead || history[0].Reason != highlander.ReasonDied {
				t.Errorf("the history is %+v, want the death of %s", history, dead)
			}

			h.must(next.Close())
			h.mustHaveFiles(0)
		})
	}
}

func TestNeighbourAnswersTheRollCallForADeadNode(t *testing.T) {
	for name, runsBefore := range map[string]bool{"running replica": true, "restarted process": false} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			_, kill := h.startHolder()
			remoteClient := h.server.Open()
			remote := h.open(remoteClient, func(o *store.Options) { o.Clock = boottime.Now }) // it reads no life files
			h.acquire(remote, "remote id")
			client := h.server.Open()
			neighbour := h.open(client)
			if runsBefore {
				h.acquire(neighbour, "other id")
			}

			resume, resumeRemote := client.CutSend(), remoteClient.CutSend()
			kill()
			h.server.FailOver()
			resume()
			for { // the neighbour sees the empty server before it sees the roll call
				if _, err := neighbour.Lookup(t.Context(), "id"); errors.Is(err, highlander.ErrNotHeld) {
					break
				}
				time.Sleep(10 * time.Millisecond)
			}
			time.Sleep(50 * time.Millisecond) // time to remove the proof by mistake
			if runsBefore {
				h.mustHaveFiles(2)
			}
			resumeRemote()
			if !runsBefore {
				h.acquire(neighbour, "other id")
			}
			h.acquire(remote, "new id")
		})
	}
}

func TestNodeThatClosesDuringAnOutageHasStoppedAndNotDied(t *testing.T) {
	h := newHost(t)
	client := h.server.Open()
	old := h.open(client)
	lease := h.acquire(old, "id")
	h.Cleanup(client.CutSend())
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	before := time.Now().Truncate(time.Millisecond)
	_ = lease.Release(ctx) // the server does not confirm it
	after := time.Now()
	if old.Close() == nil {
		t.Error("Close does not say that the server has not answered")
	}

	next := h.open(h.server.Open())
	h.acquire(next, "id")
	report, err := next.Inspect(t.Context())
	h.must(err)
	history := report.IDs[0].History
	if len(history) != 1 || history[0].Reason != highlander.ReasonStopped || history[0].Time.Before(before) || history[0].Time.After(after) {
		t.Errorf("the child has stopped at %v, and the history is %+v", after, history)
	}
}

// Its child runs until the process exits, which the history then shows as a death.
func TestNodeThatClosesAfterAnOverrunHasNotStopped(t *testing.T) {
	h := newHost(t)
	client := h.server.Open()
	c := h.open(client)
	h.acquire(c, "id")
	h.Cleanup(client.CutSend())
	hooks.NodeOf(c).MustExit.Store(true)
	if c.Close() == nil {
		t.Fatal("the session has ended without the server")
	}

	file := lifefile.Of(c.Node())
	if file == nil {
		t.Fatal("the node has closed its life file, which proves that it has stopped")
	}
	file.Close()
}

func TestNodeOfAnotherClusterLeavesAProofAlone(t *testing.T) {
	h := newHost(t)
	_, kill := h.startHolder()
	kill()

	stranger := h.open(storetest.NewServer().Open())
	h.acquire(stranger, "id")
	h.must(stranger.Close())
	h.acquire(h.open(h.server.Open()), "id")
}

func TestCloseEndsTheWaitForALivingNeighbour(t *testing.T) {
	h := newHost(t)
	holder, _ := h.startHolder()
	neighbour := h.open(h.server.Open())
	h.acquire(neighbour, "other id")
	h.must(neighbour.Close())

	if now, err := h.open(h.server.Open()).Lookup(t.Context(), "id"); err != nil || now.Node != holder {
		t.Errorf("the holder is %q (%v), want %s", now.Node, err, holder)
	}
	h.mustHaveFiles(1)
}

func TestOnlyANodeThatCompetesHasALifeFile(t *testing.T) {
	h := newHost(t)
	h.acquire(h.open(h.server.Open(), store.WithoutProof()), "outlived")
	c := h.open(h.server.Open())
	_, err := c.Inspect(t.Context())
	h.must(err)
	h.mustHaveFiles(0)

	h.acquire(c, "id")
	h.mustHaveFiles(1)
	h.must(c.Close())
	h.mustHaveFiles(0)
}

func TestNodeThatClosesDuringAnOutageLeavesAProof(t *testing.T) {
	h := newHost(t)
	client := h.server.Open()
	c := h.open(client)
	h.acquire(c, "id")
	h.Cleanup(client.CutSend())
	if c.Close() == nil {
		t.Fatal("the session has ended without the server")
	}

	next := h.open(h.server.Open())
	h.acquire(next, "id")
	h.must(next.Close())
	h.mustHaveFiles(0)
}
