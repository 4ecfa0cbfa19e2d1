package gossip

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"slices"
	"sync"
	"time"

	"highlander/internal/base/retry"
)

// keyFileEvery is how often the key file is read. The file is small, so there is no need to
// rely on its modification time.
const keyFileEvery = time.Second

// keys has the keys in use, and reloads them when the key file changes. All methods may be
// called concurrently.
type keys struct {
	path string // empty: the keys are fixed
	log  *slog.Logger

	streams context.Context // ends when all streams are to be closed

	mu        sync.Mutex
	list      [][]byte
	tlsConfig *tls.Config     // for streams; nil: nothing is encrypted
	ciphers   []cipher.AEAD   // for packets; the first one encrypts
	valid     context.Context // ends when the keys change
	expire    context.CancelFunc
}

// newKeys returns the keys of cfg. cfg was checked, but the key file may have changed since.
// All streams that use them are closed when ctx ends.
func newKeys(ctx context.Context, cfg Config, log *slog.Logger) (*keys, error) {
	k := &keys{path: cfg.KeyFile, log: log, streams: ctx, expire: func() {}}
	list := cfg.Keys
	if cfg.userKey != nil {
		list = [][]byte{cfg.userKey}
	}
	if k.path != "" {
		var err error
		if list, err = readKeyFile(k.path); err != nil {
			return nil, fmt.Errorf("gossip: key-file %s: %w", k.path, err)
		}
	}
	k.use(list)
	return k, nil
}

// noKeys returns the keys of a process that encrypts nothing.
func noKeys(ctx context.Context) *keys { return &keys{streams: ctx, valid: ctx} }

// current returns the TLS configuration for both ends of a stream, nil if streams are not
// encrypted, and a context that ends when the stream has to be closed.
func (k *keys) current() (*tls.Config, context.Context) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.tlsConfig, k.valid
}

// watch uses the keys in the key file, if there is one, until ctx ends. It also uses a file that all users can
// read: the other nodes change to its keys anyway, and this node would be left in a cluster of its own.
func (k *keys) watch(ctx context.Context) {
	problem := "" // the last error of the key file; it is logged once
	wasExposed := false
	for k.path != "" && retry.Sleep(ctx, keyFileEvery) {
		exposure := checkReaders(k.path)
		if exposure != nil && !wasExposed {
			k.log.Error("the key file is exposed, and this node would not start again", "file", k.path, "error", exposure)
		}
		wasExposed = exposure != nil

		list, err := readKeyFile(k.path)
		switch {
		case err != nil && err.Error() != problem:
			k.log.Error("cannot use the key file; the keys stay as they are", "file", k.path, "error", err)
			problem = err.Error()
		case err != nil:
		case k.use(list):
			k.log.Info("changed the keys", "file", k.path, "keys", len(list), "first", fingerprint(list[0]))
			problem = ""
		case problem != "":
			k.log.Info("the key file is in order again", "file", k.path)
			problem = ""
		}
	}
}

// use makes list the keys, and returns whether that changes anything. If so, it closes all
// streams: a node that has only a removed key must not stay connected.
func (k *keys) use(list [][]byte) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.valid != nil && slices.EqualFunc(list, k.list, bytes.Equal) {
		return false
	}
	k.list, k.ciphers = list, nil
	for _, key := range list {
		block, _ := aes.NewCipher(key) // the keys were checked
		c, _ := cipher.NewGCMWithRandomNonce(block)
		k.ciphers = append(k.ciphers, c)
	}
	if len(list) > 0 {
		k.tlsConfig = newTLSConfig(list)
	}
	k.expire()
	k.valid, k.expire = context.WithCancel(k.streams)
	return true
}

// seal encrypts a packet, if there are keys.
func (k *keys) seal(packet []byte) []byte {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.ciphers) == 0 {
		return packet
	}
	return k.ciphers[0].Seal(nil, nil, packet, nil)
}

// open returns a copy of what was sealed; nil if that was with another key.
func (k *keys) open(packet []byte) []byte {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.ciphers) == 0 {
		return bytes.Clone(packet)
	}
	for _, c := range k.ciphers {
		if opened, err := c.Open(nil, nil, packet, nil); err == nil {
			return opened
		}
	}
	return nil
}

// fingerprint identifies a key in the log without showing it: the first 8 digits of its
// SHA-256.
func fingerprint(key []byte) string {
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:4])
}

var errUnknownKey = errors.New("its certificate is of an unknown key")

// newTLSConfig returns the TLS configuration of nodes that share keys. Each end shows a certificate
// whose private key is derived from its first cluster key, and accepts a certificate derived
// from any of its keys. So both ends prove that they have a key.
func newTLSConfig(list [][]byte) *tls.Config {
	var known []ed25519.PublicKey
	for _, key := range list {
		known = append(known, privateKey(key).Public().(ed25519.PublicKey))
	}
	own := privateKey(list[0])
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	certificate, _ := x509.CreateCertificate(rand.Reader, template, template, own.Public(), own) // cannot fail for such a key
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: own}},
		ClientAuth:             tls.RequireAnyClientCert,
		InsecureSkipVerify:     true, // there are no names and no authorities; VerifyConnection checks the key
		SessionTicketsDisabled: true, // a ticket would stay valid after its key was removed
		VerifyConnection: func(s tls.ConnectionState) error {
			shown, ok := s.PeerCertificates[0].PublicKey.(ed25519.PublicKey)
			if !ok || !slices.ContainsFunc(known, func(k ed25519.PublicKey) bool { return k.Equal(shown) }) {
				return errUnknownKey
			}
			return nil
		},
	}
}

func privateKey(key []byte) ed25519.PrivateKey {
	seed, _ := hkdf.Key(sha256.New, key, nil, "highlander gossip stream", ed25519.SeedSize) // fails only for much longer seeds
	return ed25519.NewKeyFromSeed(seed)
}
