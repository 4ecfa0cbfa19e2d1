//go:build unix

package compat

import (
	"crypto/sha1" //nolint:gosec // the signature's algorithm
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/servers"
)

// If two releases signed their messages differently, a mixed cluster would still work, so no other test would
// notice. But after each write, every node of the other release would need an extra read.
func TestRedisMessagesKeepTheirSignature(t *testing.T) {
	forEachDirection(t, func(t *testing.T, from, to *release) {
		servers.Need(t, "redis-cli")
		url, dir := servers.StartKind(t, "redis"), t.TempDir()
		listener := current.startBinary(t, "redis-cli", "-u", url, "--csv", "SUBSCRIBE", "highlander")
		listener.awaitText(t, "subscribe")

		from.startNode(t, withName(url, "from"), dir)
		listener.awaitText(t, "from#")
		secret, err := output(".", "redis-cli", "-u", url, "HGET", "highlander", ".secret")
		must(t, err)
		to.startNode(t, withName(url, "to"), dir)
		listener.awaitText(t, "to#")

		keyed := func(text string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(secret+text))) } //nolint:gosec // see the import
		for _, message := range redisMessages(t, listener) {
			text, got, _ := strings.Cut(message, "\n.signature\n")
			if want := keyed(keyed("highlander\n" + text)); got != want {
				t.Errorf("the signature of %q is %q, want %q", text, got, want)
			}
		}
	})
}

// redisMessages returns the messages that "redis-cli --csv SUBSCRIBE" has printed.
func redisMessages(t *testing.T, listener *process) (messages []string) {
	t.Helper()
	text, err := os.ReadFile(listener.path)
	must(t, err)
	for line := range strings.Lines(string(text)) {
		line, complete := strings.CutSuffix(line, "\n")
		if quoted, ok := strings.CutPrefix(line, `"message","highlander",`); ok && complete {
			message, err := strconv.Unquote(quoted)
			must(t, err)
			messages = append(messages, message)
		}
	}
	if len(messages) == 0 {
		t.Fatalf("no messages in %q", text)
	}
	return messages
}

func TestCauseOfALostLeaseIsKept(t *testing.T) {
	forEachDirection(t, func(t *testing.T, from, to *release) {
		const cause = "found the server full"
		url, dir := servers.StartKind(t, "redis"), t.TempDir()
		first := from.startNode(t, withName(url, "from")+"&ttl=4s", dir)
		eventually(t, "the child starts", func() error { return childIsOn(t, dir, "from") })

		fillRedis(t, url, 5*time.Second)
		to.awaitStatusText(t, url, cause)

		// The other release rewrites the history when its own lease ends.
		first.stop(t, syscall.SIGTERM)
		second := to.startNode(t, withName(url, "to"), dir)
		eventually(t, "the child moves", func() error { return childIsOn(t, dir, "to") })
		second.stop(t, syscall.SIGTERM)
		from.awaitStatusText(t, url, cause)
	})
}

// fillRedis closes the connections of all clients, and occupies the server's only connection for a while.
func fillRedis(t *testing.T, url string, length time.Duration) {
	t.Helper()
	conn, err := net.Dial("tcp", strings.TrimPrefix(url, "redis://"))
	must(t, err)
	defer func() { _ = conn.Close() }()

	_, err = io.WriteString(conn, "CONFIG SET maxclients 1\r\nCLIENT KILL TYPE normal\r\nCLIENT KILL TYPE pubsub\r\n")
	must(t, err)
	time.Sleep(length)
	_, err = io.WriteString(conn, "CONFIG SET maxclients 100\r\nQUIT\r\n")
	must(t, err)
	replies, err := io.ReadAll(conn)
	must(t, err)
	if strings.Contains(string(replies), "-ERR") {
		t.Fatalf("Redis replied %q", replies)
	}
}
