package gossip

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander"
	"highlander/internal/base/retry"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

// joinAt starts a node on a new port, with the given seeds.
func joinAt(t *testing.T, cfg Config, seeds ...string) *Cluster {
	t.Helper()
	cfg.Bind, cfg.Join, cfg.Expect, cfg.Logger = "127.0.0.1:0", seeds, max(cfg.Expect, 1), suite.Logger()
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	defer cancel()
	c, err := Join(ctx, cfg)
	suite.Must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// onLog calls a function when a line of the log contains a text.
type onLog struct {
	text string
	call func()
}

func (o onLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(o.text)) {
		o.call()
	}
	return len(line), nil
}

// expectWait checks that a node with cfg does not start beside the rival, and logs the given reason.
func expectWait(t *testing.T, cfg Config, rival *Cluster, reason string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	defer cancel()
	cfg.Join, cfg.local = []string{rival.Addr()}, true // as on gossip://, where a mere refusal does not delay the start
	cfg.Logger = slog.New(slog.NewTextHandler(onLog{reason, cancel}, nil))
	if c, err := Join(ctx, cfg); err == nil {
		t.Errorf("the node has started a second cluster, and Close returns %v", c.Close())
	} else if !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

func TestProcessesThatStartTogetherGetOneUserKey(t *testing.T) {
	home := t.TempDir()
	keys := make([][]byte, 16)
	var loading sync.WaitGroup
	for i := range keys {
		loading.Go(func() {
			var err error
			if keys[i], err = loadUserKey(home); err != nil {
				t.Error(err)
			}
		})
	}
	loading.Wait()
	suite.Must(t, createUserKey(filepath.Join(home, userKeyName))) // as a process that has lost the race
	stored, err := loadUserKey(home)
	suite.Must(t, err)
	for _, key := range keys {
		if len(key) != 32 || !bytes.Equal(key, stored) {
			t.Fatalf("a process has the key %s, and the file has %s", fingerprint(key), fingerprint(stored))
		}
	}
	if files, err := os.ReadDir(home); err != nil || len(files) != 1 {
		t.Errorf("the home has the files %v, error %v", files, err)
	}
}

func TestUnusableUserKeyIsRefusedUnlessItIsNotNeeded(t *testing.T) {
	withKey := func(text string, mode os.FileMode) (home string) {
		path := filepath.Join(t.TempDir(), userKeyName)
		suite.Must(t, errors.Join(os.WriteFile(path, []byte(text), mode), os.Chmod(path, mode)))
		return filepath.Dir(path)
	}
	const key = "000102030405060708090a0b0c0d0e0f"
	homes := map[string]string{
		"create ":         filepath.Join(t.TempDir(), "missing"),
		"has no home":     ".",
		"there is no key": withKey("", 0o600),
	}
	if runtime.GOOS != "windows" {
		homes["chmod 600"] = withKey(key, 0o640)
	}
	keyFile := filepath.Join(withKey(key, 0o600), userKeyName)

	for reason, home := range homes {
		_, err := Config{home: home}.withDefaults()
		if err == nil || !strings.Contains(err.Error(), reason) || !strings.Contains(err.Error(), KeyEnv) {
			t.Errorf("the error is %v; want %q and the remedy", err, reason)
		}
		for _, cfg := range []Config{{Insecure: true}, {Keys: [][]byte{make([]byte, 16)}}, {KeyFile: keyFile}} {
			cfg.home = home
			if cfg, err := cfg.withDefaults(); err != nil || cfg.userKey != nil {
				t.Errorf("%+v needs the user key, error %v", cfg, err)
			}
		}
	}
	if _, err := (Config{Bind: "0.0.0.0:0", home: t.TempDir()}).withDefaults(); err == nil {
		t.Error("the user key allows an address beyond loopback")
	}
}

func TestUserKeyKeepsOtherUsersOut(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	first := joinAt(t, Config{home: home})
	second := joinAt(t, Config{home: home, Expect: 2}, first.Addr())
	_, err := second.Acquire(t.Context(), "job", highlander.AcquireOptions{})
	suite.Must(t, err)

	seeds := []string{first.Addr()}
	if view, err := Look(t.Context(), Config{home: home, Join: seeds}); err != nil || len(view.Members) != 2 {
		t.Errorf("the user sees %+v, error %v", view, err)
	}
	for reason, stranger := range map[error]Config{errUserKeyDiffers: {home: t.TempDir()}, errUnknownUser: {Insecure: true}} {
		stranger.Join = seeds
		_, lookErr := Look(t.Context(), stranger)
		for _, err := range []error{lookErr, Forget(t.Context(), stranger, "job"), Send(t.Context(), stranger, "job", "pause")} {
			if err == nil || !strings.Contains(err.Error(), reason.Error()) {
				t.Errorf("the error is %v; want %v", err, reason)
			}
		}
	}
	a, err := askCluster(t.Context(), Config{Insecure: true, Join: seeds}, question{ID: "job"})
	if err != nil || len(a.Holders) != 1 || a.Holders[0].Node != "" {
		t.Errorf("another user who asks whether the id is held learns %+v, error %v", a, err)
	}
	if first.hasMetOtherUser.Load() || second.hasMetOtherUser.Load() {
		t.Error("a node takes its own user's node for another user's")
	}
}

func TestTwoUsersWithUserKeysDoNotHoldOneID(t *testing.T) {
	t.Parallel()
	addr := servers.FreeAddr()
	earlier := joinAt(t, Config{home: t.TempDir()}, addr) // as on gossip://, it knows the port, which is free at its start
	port, err := Listen(addr)
	suite.Must(t, err)
	later := joinAt(t, Config{home: t.TempDir(), Port: port}, earlier.Addr())

	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout)
	defer cancel()
	lease, err := earlier.Acquire(ctx, "job", highlander.AcquireOptions{})
	suite.Must(t, err)
	for _, next := range []*Cluster{later, earlier} {
		held := lease
		go func() {
			for holder := ""; holder != "uid unknown" && retry.Sleep(ctx, 10*time.Millisecond); {
				h, _ := next.Lookup(ctx, "job")
				holder = h.Node
			}
			_ = held.Release(ctx)
		}()
		lease, err = next.Acquire(ctx, "job", highlander.AcquireOptions{})
		suite.Must(t, err)
		if held.Err() == nil {
			t.Fatal("both users hold the id")
		}
	}
}

// A node without any key does not ask other users before it uses an id.
func TestNodesWithAndWithoutTheUserKeyWaitForEachOther(t *testing.T) {
	t.Parallel()
	private, open := Config{Bind: "127.0.0.1:0", home: t.TempDir()}, Config{Bind: "127.0.0.1:0", Insecure: true}
	for reason, pair := range map[string][2]Config{"has no key": {open, private}, "admits only its own user": {private, open}} {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			rival := joinAt(t, pair[0])
			otherLabel := pair[1]
			otherLabel.Label = "other"
			joinAt(t, otherLabel, rival.Addr())
			expectWait(t, pair[1], rival, reason)
		})
	}
}
