//go:build linux

package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

func TestMain(m *testing.M) {
	ChildMain()
	suite.AllNeedCI()
	suite.Parallel(8)
	// With -race every child would sleep for a second before it exits.
	os.Setenv("GORACE", os.Getenv("GORACE")+" atexit_sleep_ms=0")
	code := m.Run()
	suite.PrintExcuses()
	for _, p := range []*program{highlander, etcd} {
		os.RemoveAll(p.dir)
	}
	os.Exit(code)
}

// program is one that the tests build, once: ./cmd/highlander, or another package that its
// module depends on.
type program struct {
	pkg         string
	once        sync.Once
	dir, binary string
	err         error
}

var (
	highlander = &program{pkg: "./cmd/highlander"}
	etcd       = &program{pkg: "go.etcd.io/etcd/server/v3"}
)

func (p *program) build(t *testing.T) string {
	t.Helper()
	p.once.Do(func() {
		if p.dir, p.err = os.MkdirTemp("", "highlander-lab-*"); p.err != nil {
			return
		}
		p.binary = filepath.Join(p.dir, "program")
		build := exec.Command("go", "build", "-o", p.binary, p.pkg)
		build.Dir = "../../.." // the workspace
		if text, err := build.CombinedOutput(); err != nil {
			p.err = fmt.Errorf("%s: %w\n%s", build, err, text)
		}
	})
	must(t, p.err)
	return p.binary
}

// needLab skips the test where there can be no lab.
func needLab(t testing.TB) {
	t.Helper()
	if os.Geteuid() != 0 {
		suite.Need(t, "lab", errors.New("only root can make network namespaces and TAP devices"))
	}
	ns, err := newNamespace(host{addr: nodeAddr(0)})
	suite.Need(t, "lab", err)
	ns.tap.Close()
	ns.close()
}

// postgres returns the directory of PostgreSQL's programs, or skips the test.
func postgres(t testing.TB) string {
	t.Helper()
	servers.Need(t, "postgres")
	servers.Need(t, "psql")
	path, _ := exec.LookPath("postgres") // found just now
	return filepath.Dir(path)
}

// etcdCluster returns an etcd of three members, or skips the test.
func etcdCluster(t *testing.T) ServerConfig {
	t.Helper()
	servers.Need(t, "iptables")
	return Etcd(etcd.build(t), 3)
}

// newLab builds a lab whose logs are shown if the test fails.
func newLab(t *testing.T, cfg Config) *Lab {
	t.Helper()
	needLab(t)
	cfg.Binary, cfg.Dir = *programFlag, t.TempDir()
	if cfg.Binary == "" {
		cfg.Binary = highlander.build(t)
	}
	cfg.OlderBinary = *olderFlag
	cfg.IsBusy = *faultsFlag == 0
	l, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		l.Close()
		if t.Failed() {
			tail := int64(16 << 10)
			if *faultsFlag > 0 { // the violation may be minutes before the end
				tail = 1 << 20
			}
			for _, n := range l.allNodes() {
				t.Logf("log of %s:\n%s", n.Name, n.LogTail(tail))
			}
		}
	})
	return l
}

// poll waits for something that is not in the ledger.
func poll(t *testing.T, what string, done func() bool) {
	t.Helper()
	for ctx := within(t); !done(); {
		if pause(ctx, 100*time.Millisecond) != nil {
			t.Fatalf("gave up waiting for %s", what)
		}
	}
}

// within is a context that ends with the test or when it takes too long.
func within(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	t.Cleanup(cancel)
	return ctx
}
