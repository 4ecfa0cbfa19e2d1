package pods

import (
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/dns/dnsmessage"
	"golang.org/x/sys/unix"
)

const nameServerAddr = "10.244.0.1:53"

// inNetwork calls a function whose sockets belong to the network of the cluster's node.
func (c *cluster) inNetwork(open func() error) error {
	pid, err := os.ReadFile(c.dir + "/pid")
	if err != nil {
		return err
	}
	network, err := os.Open("/proc/" + strings.TrimSpace(string(pid)) + "/ns/net")
	if err != nil {
		return err
	}

	var call sync.WaitGroup
	call.Go(func() {
		runtime.LockOSThread() // and so the thread ends with this goroutine
		if err = unix.Setns(int(network.Fd()), unix.CLONE_NEWNET); err == nil {
			err = open()
		}
	})
	call.Wait()
	return errors.Join(err, network.Close())
}

// renewDNSCache waits until the addresses of a headless Service are cached for at least 25 s more.
func (n namespace) renewDNSCache(service string) {
	n.t.Helper()
	name := service + "." + n.name + ".svc.cluster.local."
	for deadline := time.Now().Add(patience); ; time.Sleep(time.Second) {
		left, err := n.cachedFor(name)
		if left >= 25*time.Second {
			return
		}
		if time.Now().After(deadline) {
			n.t.Fatalf("%s is cached for only %v: %v", name, left, err)
		}
	}
}

// cachedFor looks up a name, and returns how long the name server will repeat its answer.
func (c *cluster) cachedFor(name string) (time.Duration, error) {
	var conn net.Conn
	if err := c.inNetwork(func() (err error) {
		conn, err = net.Dial("udp", nameServerAddr)
		return err
	}); err != nil {
		return 0, err
	}
	defer func() { _ = conn.Close() }()

	question := dnsmessage.Question{Name: dnsmessage.MustNewName(name), Type: dnsmessage.TypeA, Class: dnsmessage.ClassINET}
	message := dnsmessage.Message{Questions: []dnsmessage.Question{question}}
	query, packErr := message.Pack()
	_, writeErr := conn.Write(query)
	if err := errors.Join(packErr, writeErr, conn.SetDeadline(time.Now().Add(5*time.Second))); err != nil {
		return 0, err
	}

	reply := make([]byte, 512)
	size, err := conn.Read(reply)
	if err != nil {
		return 0, err
	}
	if err := message.Unpack(reply[:size]); err != nil {
		return 0, err
	}
	if len(message.Answers) == 0 {
		return 0, fmt.Errorf("no address: %v", message.RCode)
	}
	return time.Duration(message.Answers[0].Header.TTL) * time.Second, nil
}
