package gossip

import (
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"sync"

	"highlander/internal/base/shellword"
)

// Where the system does not name the owners of sockets, a private cluster has the user key: a file that only its
// user can read. A process that proves the key belongs to that user. Unlike a node with a configured key, a node
// with the user key also answers the unencrypted question of other users whether an id is held.

const userKeyName = ".highlander.key"

// errUserKeyDiffers is errKeyDiffers for a command whose user has not configured a key.
var errUserKeyDiffers = &refusedError{"the key differs from ~/" + userKeyName + "; run as the node's user, or set its " + KeyEnv + ", or insecure=true if it has no key"}

// loadUserKey returns the user key in home, and creates it if it is missing.
//
// If home is empty, it is taken from the user's account. $HOME would not do: a service may lack it, and
// macOS's sudo keeps it, so that root's nodes would trust the caller's key.
func loadUserKey(home string) ([]byte, error) {
	if home == "" {
		account, err := user.Current()
		if err != nil {
			return nil, fmt.Errorf("find the user's home: %w", err)
		}
		home = account.HomeDir
	}
	if !filepath.IsAbs(home) {
		return nil, errors.New("the user has no home for the file " + userKeyName)
	}

	path := filepath.Join(home, userKeyName)
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		if err := createUserKey(path); err != nil {
			return nil, fmt.Errorf("create %s: %w", path, errors.Unwrap(err)) // without the temporary name
		}
	}
	if mode := keyFileMode(path); mode&0o077 != 0 { // on macOS, all users are in one group
		return nil, fmt.Errorf("%s has the mode %04o (run: chmod 600 %s)", path, mode, shellword.Operand(path))
	}
	keys, err := readKeyFile(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return keys[0], nil
}

// createUserKey writes a new key to path, unless another process has just done so. A link, unlike a rename, never
// replaces that key, and no process can see a partial file.
func createUserKey(path string) error {
	file, err := os.CreateTemp(filepath.Dir(path), userKeyName+".*") // only this user can read it
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(file.Name()) }()

	key := make([]byte, 32)
	_, _ = rand.Read(key) // it never fails
	_, err = fmt.Fprintf(file, "%x\n", key)
	if err := cmp.Or(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	if err := os.Link(file.Name(), path); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// listenersWithoutUserKey returns the addresses of the cluster at which a process may listen that does not prove
// the user key.
func (c *Cluster) listenersWithoutUserKey() []string {
	addrs := slices.DeleteFunc(c.cfg.possibleAddrs(), func(addr netip.AddrPort) bool {
		return !addr.Addr().IsLoopback() || addr.String() == c.Addr() || c.isMemberAt(addr.String())
	})
	config, _ := c.keys.current()
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: dialTimeout}, Config: config}

	others := make([]string, len(addrs))
	var dialing sync.WaitGroup
	for i, addr := range addrs {
		dialing.Go(func() {
			if conn, err := dialer.DialContext(c.ctx, "tcp", addr.String()); err == nil {
				_ = conn.Close()
			} else if !isConnRefused(err) {
				others[i] = addr.String()
			}
		})
	}
	dialing.Wait()
	return slices.DeleteFunc(others, func(addr string) bool { return addr == "" })
}
