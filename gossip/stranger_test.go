package gossip_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander/gossip"
)

// greetAs sends a greeting to a node that has no key, and returns when the node has answered.
func greetAs(t *testing.T, node *gossip.Cluster, greeting string) {
	t.Helper()
	conn, err := net.Dial("tcp", node.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintln(conn, greeting)
	if _, err := io.ReadAll(conn); err != nil {
		t.Fatal(err)
	}
}

// A node visits whoever wants to join it, and says for whom it looks. A stranger could have
// it send a command to a server that trusts the host of the node.
func TestStrangerCannotHaveANodeSendLines(t *testing.T) {
	w := newPlainWorld(t)
	node := w.join("a")
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	greetAs(t, node, fmt.Sprintf(`{"For":"join","Label":"highlander","From":{"Name":"\r\nFLUSHALL\r\n","Born":1,"Addr":%q}}`, server.Addr()))
	_ = server.(*net.TCPListener).SetDeadline(time.Now().Add(time.Millisecond)) // the node has answered, and so has been there
	if conn, err := server.Accept(); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the node has visited the address of a greeting with a bad name: %v, %v", conn, err)
	}
}

func TestStrangerCannotChangeTheAddressOfANode(t *testing.T) {
	w := newPlainWorld(t)
	node := w.join("a")
	greetAs(t, node, fmt.Sprintf(`{"For":"check","Label":"highlander","From":{"Name":%q,"Born":1,"Addr":"10.9.9.9:9"}}`, node.Node()))
	w.join("b", node)
	for _, member := range membersOf(node) {
		if member.Addr == "10.9.9.9:9" {
			t.Errorf("members are %v", membersOf(node))
		}
	}
}

// Strangers must neither use up the file descriptors of a node nor keep others out.
func TestTooManySilentStreamsAreClosed(t *testing.T) {
	w := newWorld(t)
	node := w.join("a")
	var streams []net.Conn
	for range 2 * gossip.MaxHandshakes {
		conn, err := net.Dial("tcp", node.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		streams = append(streams, conn)
	}
	w.join("b", node)
	for i, conn := range streams[:len(streams)-gossip.MaxHandshakes] {
		_ = conn.SetReadDeadline(time.Now().Add(gossip.HandshakeTimeout))
		if _, err := io.ReadAll(conn); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("of %d silent streams, number %d is still open", len(streams), i)
		}
	}
}

// A node without configuration visits all ports that others may have. A server that reads
// lines must not keep it waiting.
func TestFirstWordsToANodeAreALine(t *testing.T) {
	w := newPlainWorld(t)
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	lines := make(chan string, 1)
	go func() {
		conn, err := server.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		line, _ := bufio.NewReader(conn).ReadString('\n')
		lines <- line
	}()
	ctx, end := context.WithCancel(t.Context())
	var joining sync.WaitGroup
	joining.Go(func() { _, _ = w.tryJoin(ctx, bind(t, nextPort()), "a", server.Addr().String()) }) // it finds nobody
	defer joining.Wait()
	defer end()
	if line := receive(t, lines, "the first words"); !strings.HasSuffix(line, "}\n") {
		t.Errorf("the node begins with %q", line)
	}
}
