package gossip

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"
)

// The kernel of a frozen process accepts connections, but the TLS handshake never ends.
func TestMemberlistIsNotHeldUpByAFrozenNode(t *testing.T) {
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	keys, _ := newKeys(t.Context(), Config{Keys: [][]byte{bytes.Repeat([]byte{1}, 32)}}, slog.Default())
	network := &transport{port: &Port{Dial: new(net.Dialer).DialContext}, keys: keys, introduce: func(_ net.Conn, g greeting) greeting { return g }}
	first := make(chan string, 2)
	go func() {
		network.dial(handshakeTimeout, frozen.Addr().String(), greeting{})
		first <- "a greeting"
	}()
	go func() {
		for range 2 {
			(&memberlistTransport{c: &Cluster{agent: &agent{}, transport: network}}).DialAddressTimeout(memberlist.Address{Addr: frozen.Addr().String()}, time.Millisecond)
		}
		first <- "memberlist"
	}()
	if got := <-first; got != "memberlist" {
		t.Errorf("%s gave up before memberlist, which waits for a millisecond only", got)
	}
}

func TestPacketsAreSealedWithTheFirstKeyAndOpenedWithAll(t *testing.T) {
	one, two := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 16)
	with := func(list ...[]byte) *keys {
		k, err := newKeys(t.Context(), Config{Keys: list}, slog.Default())
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	sealed := with(one, two).seal([]byte("hello"))
	if bytes.Contains(sealed, []byte("hello")) || string(with(two, one).open(sealed)) != "hello" || with(two).open(sealed) != nil {
		t.Errorf("%q was not sealed with the first key, or not opened with the second", sealed)
	}
}

func TestLargePacketMayTakeLongerThanTheTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		const parts = 4
		done := make(chan error, 1)
		go func() {
			_, err := io.ReadFull(quietConn{here, func() time.Duration { return 0 }}, make([]byte, parts))
			done <- err
		}()
		for range parts {
			time.Sleep(readTimeout * 3 / 4)
			_, _ = there.Write(make([]byte, 1))
		}
		if err := <-done; err != nil {
			t.Errorf("Read: %v", err)
		}
	})
}

func TestSilentLinkHasItsGraceOnlyWhileAnEndIsSlow(t *testing.T) {
	const patience = 30 * time.Second
	for name, c := range map[string]struct{ slowFor, want time.Duration }{
		"never":      {0, readTimeout},
		"briefly":    {readTimeout + time.Second, 2 * readTimeout},
		"throughout": {time.Hour, readTimeout + patience},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				here, _ := net.Pipe()
				begin := time.Now()
				grace := func() time.Duration {
					if time.Since(begin) < c.slowFor {
						return patience
					}
					return 0
				}

				_, err := quietConn{here, grace}.Read(make([]byte, 1))
				if took := time.Since(begin); !errors.Is(err, os.ErrDeadlineExceeded) || took != c.want {
					t.Errorf("Read returned %v after %v, want a time-out after %v", err, took, c.want)
				}
			})
		})
	}
}
