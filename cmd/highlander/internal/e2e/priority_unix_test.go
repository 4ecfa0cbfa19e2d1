//go:build unix

package e2e

import (
	"syscall"
	"testing"
	"time"
)

func TestOldReplicaTakesOverFromNewOnesThatKeepFailing(t *testing.T) {
	t.Parallel()
	checkOldReplicaTakesOver(t, deployEmbedded(t), "sleep 0.5; exit 1")
}

func TestOldReplicaTakesOverFromNewOnesThatExitAtOnce(t *testing.T) {
	t.Parallel()
	checkOldReplicaTakesOver(t, deployEmbedded(t), "sleep 0.5")
}

// checkOldReplicaTakesOver restarts two new replicas whenever their broken script has ended them.
func checkOldReplicaTakesOver(t *testing.T, d *deployment, broken string) {
	startOn := func(host, script string) *process { return startNode(t, d.url(host), script, "--priority", "newest") }
	replaced := startOn("replaced", forever)
	replaced.stdout.next("runs on")
	good := startOn("good", forever)
	d.awaitNext("good")
	newReplicas := map[string]*process{}
	for _, host := range []string{"new-1", "new-2"} {
		newReplicas[host] = startOn(host, broken)
		d.awaitNext(host)
	}

	replaced.signal(syscall.SIGTERM)
	exits := map[string]int{}
	pollUntil(t, "the good replica to run the command", func() bool {
		for host, p := range newReplicas {
			select {
			case <-p.ended:
				if exits[host]++; exits[host] > 1 {
					t.Fatalf("%s has had a second turn before the good replica", host)
				}
				newReplicas[host] = startOn(host, broken)
			default:
			}
		}
		return good.stdout.count("runs on") > 0
	})
}

func TestOnlyTheNextNodePreempts(t *testing.T) {
	t.Parallel()
	d := deployEmbedded(t)
	holder := startNode(t, d.url("a"), forever, "--priority", "0")
	holder.stdout.next("runs on")
	next := startNode(t, d.url("b"), forever, "--priority", "10")
	d.awaitNext("b")

	preempting := startStandby(t, d.url("c"), forever, "--priority", "5", "--preempt-after", "1ms")
	time.Sleep(moveTime)
	if holder.stderr.count("to stop") > 0 {
		t.Fatal("a node that is not next has preempted the holder")
	}

	next.signal(syscall.SIGTERM)
	preempting.stdout.next("runs on")
}
