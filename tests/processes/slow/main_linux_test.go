package slow

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

func TestMain(m *testing.M) {
	if url := os.Getenv(replicaEnv); url != "" {
		if err := runReplica(url); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	suite.AllNeedCI()
	suite.Parallel(8)
	os.Exit(m.Run())
}

var must = suite.Must

// replica is a process that runs runReplica.
type replica struct {
	t      *testing.T
	name   string
	cmd    *exec.Cmd
	orders io.Writer

	mu     sync.Mutex
	output bytes.Buffer // standard output and the log
}

// startReplicas starts a cluster with a key, and returns its replicas, the coordinator first.
// params are added to their URLs.
func startReplicas(t *testing.T, count int, params string) []*replica {
	t.Helper()
	t.Parallel()
	key, keyFile := make([]byte, 32), filepath.Join(t.TempDir(), "key")
	_, _ = rand.Read(key) // it never fails
	must(t, os.WriteFile(keyFile, []byte(hex.EncodeToString(key)), 0o600))

	ip := suite.LoopbackIP()
	var replicas []*replica
	for i := range count {
		name := fmt.Sprint("n", i)
		url := fmt.Sprintf("gossip://%s:%d?name=%s&key-file=%s&expect=%d&join=%[1]s:9946&%[6]s", ip, 9946+i, name, keyFile, i+1, params)
		r := startReplica(t, name, url)
		r.await("joined\n")
		replicas = append(replicas, r)
	}
	for _, r := range replicas {
		for _, other := range replicas {
			if other != r {
				r.await("node joined", "peer="+other.name)
			}
		}
	}
	return replicas
}

func startReplica(t *testing.T, name, url string) *replica {
	t.Helper()
	exe, err := os.Executable()
	must(t, err)
	r := &replica{t: t, name: name, cmd: exec.Command(exe)}
	r.cmd.Env = append(os.Environ(), replicaEnv+"="+url)
	r.cmd.Stdout, r.cmd.Stderr = r, r
	r.orders, err = r.cmd.StdinPipe()
	must(t, err)
	must(t, r.cmd.Start())
	t.Cleanup(func() {
		_ = r.cmd.Process.Kill() // the test may have killed it
		_ = r.cmd.Wait()
		if t.Failed() {
			t.Logf("output of %s:\n%s", name, r.output.String())
		}
	})
	return r
}

func (r *replica) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.output.Write(b)
}

// said says whether one line of the output contains all texts.
func (r *replica) said(texts ...string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for line := range strings.Lines(r.output.String()) {
		if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(line, text) }) {
			return true
		}
	}
	return false
}

// await waits until one line of the output contains all texts.
func (r *replica) await(texts ...string) {
	r.t.Helper()
	for end := time.Now().Add(suite.Timeout); !r.said(texts...); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			r.t.Fatalf("%s has not said %q", r.name, texts)
		}
	}
}

// mustNotHaveSaid fails the test if the output contains one of the texts.
func (r *replica) mustNotHaveSaid(texts ...string) {
	r.t.Helper()
	for _, text := range texts {
		if r.said(text) {
			r.t.Errorf("%s has said %q", r.name, text)
		}
	}
}

// do gives an order, and waits until it is carried out.
func (r *replica) do(order string) {
	r.t.Helper()
	_, err := fmt.Fprintln(r.orders, order)
	must(r.t, err)
	r.await("did " + order)
}

// hold makes the replica run the idle child of a free id.
func (r *replica) hold(id string) {
	r.t.Helper()
	r.do("serve " + id + " 0")
	r.await("started " + id + "\n")
}

// waitFor makes the replica a standby for an id, and then waits for a round trip to the coordinator.
func (r *replica) waitFor(id string) {
	r.t.Helper()
	r.do("serve " + id + " 0")
	r.hold("after-" + id + "-on-" + r.name)
}

func (r *replica) signal(sig syscall.Signal) {
	r.t.Helper()
	must(r.t, r.cmd.Process.Signal(sig))
}
