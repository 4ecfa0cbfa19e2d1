package gossip_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"highlander/gossip"
	"highlander/internal/base/release"
)

// incompatibleGreetings are lines that a node cannot understand, with what it says about each.
var incompatibleGreetings = map[string]struct{ line, says string }{
	"newer format": {
		`{"For":"join","Format":2,"Release":"v9.0.0","Label":"highlander","From":{"Name":"b#0123456789abcdef","Born":1}}`,
		`release devel, which has format 1, cannot read format 2 of release "v9.0.0"`,
	},
	"newer format with other fields": {
		`{"From":["b"],"Format":2,"Release":"v9.0.0","Label":"highlander"}`,
		`release devel, which has format 1, cannot read format 2 of release "v9.0.0"`,
	},
	"field of another type": {`{"Label":"highlander","From":{"Born":"yesterday"}}`, "cannot parse a message of an unknown release"},
	"broken JSON":           {`{"Label":`, "cannot parse a message of an unknown release"},
	"too long":              {`{"Label":"` + strings.Repeat("x", 5000) + `"}`, "its greeting is longer than 4096 bytes"},
}

// answerWith starts a server that answers each line with the given one. stop ends it.
func answerWith(t *testing.T, line string) (addr string, stop func()) {
	t.Helper()
	server, err := net.Listen("tcp", fmt.Sprint(ownIP, ":0"))
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := server.Accept()
			if err != nil {
				return
			}
			_, _ = bufio.NewReader(conn).ReadString('\n')
			_, _ = fmt.Fprintln(conn, line)
			_ = conn.Close()
		}
	})
	stop = func() {
		_ = server.Close()
		serving.Wait()
	}
	t.Cleanup(stop)
	return server.Addr().String(), stop
}

// inLog returns a text as it appears in a quoted value of the log.
func inLog(text string) string { return strings.ReplaceAll(text, `"`, `\"`) }

func TestJoinWaitsForAnIncompatibleNode(t *testing.T) {
	t.Parallel()
	for name, greeting := range incompatibleGreetings {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newPlainWorld(t)
			addr, _ := answerWith(t, greeting.line)
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() {
				_, err := w.tryJoinAs(ctx, w.config.StartingAlone(), bind(t, 0), "a", addr)
				ended <- err
			}()

			w.awaitLog("waiting until an incompatible node is gone", 1)
			w.awaitLog(inLog(greeting.says), 1)
			cancel()
			if err := receive(t, ended, "Join to return"); !errors.Is(err, context.Canceled) {
				t.Errorf("Join returned %v", err)
			}
			if lines := w.logged("key"); len(lines) > 0 {
				t.Errorf("the log blames the key: %q", lines)
			}
		})
	}
}

func TestJoinReturnsWhenTheIncompatibleNodeIsGone(t *testing.T) {
	t.Parallel()
	w := newPlainWorld(t)
	addr, stop := answerWith(t, incompatibleGreetings["newer format"].line)
	ended := make(chan error, 1)
	go func() {
		_, err := w.tryJoinAs(t.Context(), w.config.StartingAlone(), bind(t, 0), "a", addr)
		ended <- err
	}()
	w.awaitLog("waiting until an incompatible node is gone", 1)
	stop()
	if err := receive(t, ended, "Join to return"); err != nil {
		t.Error(err)
	}
}

func TestServerThatIsNoNodeDoesNotCountAsNobody(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.config = w.config.StartingAlone()
	addr, _ := answerWith(t, "HTTP/1.1 400 Bad Request")
	w.staysOutside("it does not greet as a node does", addr)
}

// The running node keeps its lease: it is the other one that has to wait.
func TestIncompatibleGreetingIsRefusedWithTheReason(t *testing.T) {
	t.Parallel()
	for name, greeting := range incompatibleGreetings {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newPlainWorld(t)
			node := w.join("a")
			l := acquire(t, node, "id")
			for len(w.logged("refused a process")) == 0 { // the first refusals are not logged
				if answer := exchange(t, node, greeting.line); !strings.Contains(answer, inLog(greeting.says)) {
					t.Fatalf("the answer is %s, want it to contain %s", answer, greeting.says)
				}
				time.Sleep(50 * time.Millisecond)
			}
			if line := w.logged("refused a process")[0]; !strings.Contains(line, inLog(greeting.says)) || strings.Contains(line, "key") {
				t.Errorf("the log says %s", line)
			}
			held(t, l)
			w.see(1, node)
		})
	}
}

// exchange sends a line to a node that has no key, and returns the answer.
func exchange(t *testing.T, node *gossip.Cluster, line string) string {
	t.Helper()
	conn, err := net.Dial("tcp", node.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if _, err := io.WriteString(conn, line+"\n"); err != nil {
		t.Fatal(err)
	}
	answer, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return answer
}

func TestGreetingWithoutAFormatOrWithAddedFieldsIsAccepted(t *testing.T) {
	t.Parallel()
	node := newPlainWorld(t).join("a")
	for _, more := range []string{``, `"Format":1,"Priority":7,`} {
		answer := exchange(t, node, `{"For":"reach",`+more+`"Label":"highlander","From":{"Name":"b#0123456789abcdef","Born":1}}`)
		if !strings.Contains(answer, `"Refused":""`) || !strings.Contains(answer, `"Format":1`) {
			t.Errorf("with %q, the answer is %s", more, answer)
		}
	}
}

func TestMembersHaveTheirRelease(t *testing.T) {
	t.Parallel()
	nodes := newWorld(t).cluster(3)
	view, err := gossip.Look(t.Context(), gossip.Config{Join: []string{nodes[1].Addr()}})
	if err != nil {
		t.Fatal(err)
	}
	for _, member := range append(view.Members, membersOf(nodes[2])...) {
		if member.Release != release.Name() {
			t.Errorf("%s has release %q, want %q", member.Node, member.Release, release.Name())
		}
	}
}
