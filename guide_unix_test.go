//go:build unix

package highlander_test

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/manual"
	"highlander/internal/test/servers"
	"highlander/internal/test/suite"
)

// The program of docs/go/workers.md, pasted and built, runs as three replicas: one prints, another
// takes over when that one is killed, and the others end cleanly at SIGTERM.
func TestProgramOfTheWorkerGuide(t *testing.T) {
	suite.Quick(t)
	t.Parallel()
	binary := buildWorkerGuide(t)
	prints := make(chan int, 100) // which replica has printed
	joined := make(chan int, 100) // which replica has got past Open
	var replicas []*exec.Cmd
	addrs := []string{servers.FreeAddr(), servers.FreeAddr(), servers.FreeAddr()}
	for i, addr := range addrs {
		replica := exec.Command(binary)
		url := "gossip://" + addr + "?expect=3&join=" + strings.Join(addrs, ",")
		replica.Env = append(os.Environ(), "GORACE=atexit_sleep_ms=0", "HIGHLANDER_CLUSTER="+url)
		out, err := replica.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		log, err := replica.StderrPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := replica.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = replica.Process.Kill() }) // it may have ended
		replicas = append(replicas, replica)
		go func() {
			for lines := bufio.NewScanner(out); lines.Scan(); {
				prints <- i
			}
		}()
		go func() {
			for lines := bufio.NewScanner(log); lines.Scan(); {
				if strings.Contains(lines.Text(), "waiting for the lease") {
					joined <- i
				}
			}
		}()
	}
	await := func(what string, events <-chan int, is func(replica int) bool) int {
		t.Helper()
		timeout := time.After(suite.Timeout)
		for {
			select {
			case replica := <-events:
				if is(replica) {
					return replica
				}
			case <-timeout:
				t.Fatalf("waited in vain for %s", what)
			}
		}
	}
	anyReplica := func(int) bool { return true }
	for range replicas { // SIGTERM makes Open fail
		await("all replicas to join", joined, anyReplica)
	}
	first := await("a replica to print", prints, anyReplica)
	await("it to print again", prints, func(replica int) bool {
		if replica != first {
			t.Fatalf("replicas %d and %d print", first, replica)
		}
		return true
	})
	suite.Must(t, replicas[first].Process.Kill())
	await("another one to print", prints, func(replica int) bool { return replica != first })
	for i, replica := range replicas {
		if i == first {
			continue
		}
		if err := replica.Process.Signal(syscall.SIGTERM); err != nil {
			t.Error(err)
		}
		if err := replica.Wait(); err != nil {
			t.Errorf("a replica ends with %v after SIGTERM", err)
		}
	}
}

// buildWorkerGuide builds the complete program from the guide. It changes the program to read the URL from the
// environment, as the guide advises for production, because "gossip://" would join any cluster that the user
// runs on this machine.
func buildWorkerGuide(t *testing.T) (binary string) {
	t.Helper()
	suite.NeedCI(t)
	program := manual.Block(t, "go/workers.md", "package main")
	program = strings.Replace(program, `"gossip://"`, `os.Getenv("HIGHLANDER_CLUSTER")`, 1)
	dir := t.TempDir()
	source, binary := filepath.Join(dir, "main.go"), filepath.Join(dir, "program")
	if err := os.WriteFile(source, []byte(program), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("go", "build", "-o", binary, source).CombinedOutput(); err != nil {
		t.Fatalf("the program of the guide does not build: %v\n%s", err, out)
	}
	return binary
}
