package slow

import (
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/cgroups"
	"highlander/internal/test/suite"
)

const (
	waitsForIt = "node is slow or frozen; waiting for it"
	wasStarved = "this node was starved of CPU time"
	givenUp    = "was given up"

	// With this patience, nothing that a test waits for can be due to its end.
	endlessPatience = "patience=1h"

	// pastAllTimeouts is how long a fault has to last to outlast the time-outs of memberlist, of a
	// check, and of a silent stream.
	pastAllTimeouts = 6 * time.Second
)

// forHolders runs a test in which the coordinator holds the id "work", and one in which a
// follower does.
func forHolders(t *testing.T, params string, test func(t *testing.T, holder, standby *replica)) {
	t.Parallel()
	for i, name := range []string{"coordinator", "follower"} {
		t.Run(name, func(t *testing.T) {
			replicas := startReplicas(t, 3, params)
			replicas[i].hold("work")
			replicas[2].waitFor("work")
			test(t, replicas[i], replicas[2])
		})
	}
}

// Each replica has a tenth of a CPU, and the child has 100 goroutines that compute. The holder
// then takes seconds to answer.
func TestThrottledReplicasRunOneChild(t *testing.T) {
	t.Parallel()
	for i, name := range []string{"coordinator", "follower"} {
		t.Run(name, func(t *testing.T) {
			replicas := startReplicas(t, 3, "patience=2m") // the machine of the test may be overloaded, too
			for _, r := range replicas {
				group, err := cgroups.LimitCPU(0.1)
				suite.Need(t, "cpu-limit", err)
				t.Cleanup(func() {
					_ = r.cmd.Process.Kill() // before it gets a whole CPU
					must(t, group.Close())
				})
				must(t, group.Add(r.cmd.Process.Pid))
			}
			holder, others := replicas[i], []*replica{replicas[1-i], replicas[2]}
			holder.do("serve work 100")
			holder.await("started work\n")
			for _, r := range others {
				r.do("serve work 100")
			}

			time.Sleep(30 * time.Second) // the duration of the fault
			holder.await(wasStarved)
			holder.mustNotHaveSaid("stopped work")
			for _, r := range others {
				r.mustNotHaveSaid("started work")
			}
			for _, r := range replicas {
				r.mustNotHaveSaid("open that port", "the key differs", givenUp)
			}
		})
	}
}

// The holder reads the answers to its pings a second late, behind the goroutines of its child.
func TestStarvedHolderKeepsItsQuorum(t *testing.T) {
	suite.NeedSoak(t)
	forHolders(t, "quorum=2", func(t *testing.T, holder, standby *replica) {
		group, err := cgroups.LimitCPU(0.1)
		suite.Need(t, "cpu-limit", err)
		t.Cleanup(func() {
			_ = holder.cmd.Process.Kill() // before it gets a whole CPU
			must(t, group.Close())
		})
		must(t, group.Add(holder.cmd.Process.Pid))
		holder.do("serve load 12")
		holder.await("started load\n")

		time.Sleep(20 * time.Second) // the duration of the fault
		holder.mustNotHaveSaid("stopped work")
		standby.mustNotHaveSaid("started work")
	})
}

func TestFrozenHolderKeepsItsChildWithinItsPatience(t *testing.T) {
	forHolders(t, endlessPatience, func(_ *testing.T, holder, standby *replica) {
		holder.signal(syscall.SIGSTOP)
		standby.await(waitsForIt, "peer="+holder.name, "patience=1h")
		time.Sleep(pastAllTimeouts)
		holder.signal(syscall.SIGCONT)

		holder.await(wasStarved)
		holder.hold("more") // it takes part again
		holder.mustNotHaveSaid("stopped work")
		standby.mustNotHaveSaid("started work", givenUp)
	})
}

func TestFrozenHolderIsReplacedAfterItsPatience(t *testing.T) {
	const patience = 6 * time.Second
	forHolders(t, "patience="+patience.String(), func(t *testing.T, holder, standby *replica) {
		begin := time.Now()
		holder.signal(syscall.SIGSTOP)
		standby.await("started work\n")
		// On a busy machine, memberlist may have begun to suspect the holder before.
		if took := time.Since(begin); took < patience-1500*time.Millisecond {
			t.Errorf("the standby took over after %v", took)
		}

		holder.signal(syscall.SIGCONT)
		holder.await("stopped work")
	})
}

func TestKilledHolderGetsNoPatienceThoughItWasSlow(t *testing.T) {
	forHolders(t, endlessPatience, func(_ *testing.T, holder, standby *replica) {
		holder.signal(syscall.SIGSTOP)
		standby.await(waitsForIt, "peer="+holder.name)
		holder.signal(syscall.SIGKILL)
		standby.await("started work\n")
	})
}

func TestOtherIDsMoveWhileANodeIsFrozen(t *testing.T) {
	replicas := startReplicas(t, 3, endlessPatience)
	coordinator, frozen, holder := replicas[0], replicas[1], replicas[2]
	frozen.hold("its-own")
	holder.hold("work")
	frozen.waitFor("work") // before the coordinator
	coordinator.waitFor("work")
	coordinator.waitFor("its-own")

	frozen.signal(syscall.SIGSTOP)
	coordinator.await(waitsForIt, "peer="+frozen.name)
	time.Sleep(pastAllTimeouts)
	holder.signal(syscall.SIGKILL)
	coordinator.await("started work\n")
	coordinator.mustNotHaveSaid("started its-own")
}

// The coordinator dies, and one of the others can neither open nor accept a new stream.
func TestReplicaWithoutDescriptorsCausesNoSecondChild(t *testing.T) {
	t.Parallel()
	for i, name := range []string{"holder", "standby"} {
		t.Run(name, func(t *testing.T) {
			replicas := startReplicas(t, 3, endlessPatience)
			holder, standby, exhausted := replicas[1], replicas[2], replicas[1+i]
			holder.hold("work")
			standby.waitFor("work")

			exhausted.do("exhaust")
			replicas[0].signal(syscall.SIGKILL)
			exhausted.await("this node is starved of file descriptors")
			time.Sleep(pastAllTimeouts)
			exhausted.do("recover")

			holder.hold("more")
			standby.hold("still-more")
			holder.mustNotHaveSaid("stopped work")
			standby.mustNotHaveSaid("started work")
		})
	}
}
