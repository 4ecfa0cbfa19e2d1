//go:build linux

// Bystander runs a command, and fails if the command has connected to a cluster that the user might have: the
// cluster of this machine, or the one in HIGHLANDER_CLUSTER. It listens in place of both.
//
//	go run ./tests/tools/bystander go test work
package main

import (
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
)

// firstLocalPort is where a node without configuration listens, and looks for others.
const firstLocalPort = "127.0.0.1:7946"

func main() {
	log.SetFlags(0)
	if len(os.Args) < 2 {
		log.Fatal("usage: bystander COMMAND...")
	}
	if err := run(os.Args[1:]); err != nil {
		log.Fatal("bystander: ", err)
	}
}

func run(args []string) error {
	local, err := net.Listen("tcp", firstLocalPort)
	if err != nil {
		return fmt.Errorf("stop the nodes that run on this machine: %w", err)
	}
	named, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return errors.Join(err, local.Close())
	}

	var visits atomic.Int64
	var accepting sync.WaitGroup
	for _, l := range []net.Listener{local, named} {
		accepting.Go(func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				if visits.Add(1) == 1 {
					log.Printf("bystander: the first connection is to %s", l.Addr())
				}
				_ = conn.Close() // nothing was written
			}
		})
	}

	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), "HIGHLANDER_CLUSTER=gossip://"+named.Addr().String())
	err = errors.Join(cmd.Run(), local.Close(), named.Close())
	accepting.Wait()
	if n := visits.Load(); n > 0 {
		err = errors.Join(err, fmt.Errorf("the command made %d connections to the user's clusters", n))
	}
	return err
}
