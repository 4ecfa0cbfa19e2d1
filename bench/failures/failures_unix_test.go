//go:build unix

package failures

import (
	"slices"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/suite"
	"highlander/store"
)

func TestFailingChildMovesToTheOneGoodNode(t *testing.T) {
	onEachCluster(t, func(c *cluster) {
		bad := config{FailsAfter: 100 * time.Millisecond}
		first := c.start(bad)
		first.await("working")
		second := c.start(bad)
		second.await("working")
		good := c.start(config{})
		good.await("working")
		first.await("handing the failing child over")
		stop(first, second, good)
	})
}

func TestWithoutBackoffAnOutageEndsTheReplica(t *testing.T) {
	onEachCluster(t, func(c *cluster) {
		r := c.start(config{NeedsFile: "database"})
		r.mustExit(exitFailed)
		r.await("ended: highlander: too many restarts")
	})
}

func TestBackoffOutlastsAnOutage(t *testing.T) {
	onEachCluster(t, func(c *cluster) {
		var replicas []*replica
		for range 3 {
			replicas = append(replicas, c.start(config{NeedsFile: "database", Backoff: 2 * time.Second}))
		}
		for _, r := range replicas {
			r.await("failures=5") // its second turn
		}
		c.create("database")
		await(c.t, "a child to work", func() bool {
			return slices.ContainsFunc(replicas, func(r *replica) bool { return r.said("working") })
		})
		stop(replicas...)
	})
}

func TestUnhealthyChildRestartsHereUntilAnotherNodeWaits(t *testing.T) {
	onEachCluster(t, func(c *cluster) {
		sick := c.start(config{Hangs: true, StopsIn: 50 * time.Millisecond})
		sick.await("stopped: highlander: the child is unhealthy\n")
		await(c.t, "a restart", func() bool { return strings.Count(sick.output(), "working") > 1 })
		good := c.start(config{})
		good.await("working")
		stop(sick, good)
	})
}

func TestUnhealthyChildThatDoesNotReturnEndsItsProcess(t *testing.T) {
	onEachCluster(t, func(c *cluster) {
		if c.redis != nil {
			suite.NeedLong(c.t) // the lease has to run out
		}
		stuck := c.start(config{Hangs: true, StopsIn: time.Hour, Shutdown: 100 * time.Millisecond, ExitOnOverrun: true, OnlyIfFile: "first"})
		good := c.start(config{OnlyIfFile: "second"})
		c.create("first")
		stuck.await("working")
		c.create("second")
		stuck.mustExit(1)
		good.await("working")
		stop(good)
	})
}

func TestIneligibleNodeIsPassedOver(t *testing.T) {
	onEachCluster(t, func(c *cluster) {
		unmounted := c.start(config{OnlyIfFile: "volume"})
		unmounted.await("eligibility check failed")
		good := c.start(config{})
		good.await("working")
		if unmounted.said("lease acquired") {
			c.t.Error("the ineligible node took its turn")
		}
		c.create("volume")
		stop(good)
		unmounted.await("working")
		stop(unmounted)
	})
}

func TestNoWaitGivesUpOnlyIfTheIDIsHeld(t *testing.T) {
	onEachCluster(t, func(c *cluster) {
		first := c.start(config{NoWait: true})
		first.await("working")
		c.start(config{NoWait: true}).mustExit(exitHeld)
		stop(first)
	})
}

func TestPlannedStopOutlastsTheLease(t *testing.T) {
	suite.NeedLong(t)
	c := onRedis(t)
	slow := c.start(config{Shutdown: 5 * time.Minute, StopsIn: store.DefaultTTL + 2*time.Second})
	slow.await("after a lost lease the child has only what is left of the lease")
	slow.await("working")
	next := c.start(config{})
	next.await("waiting for the lease")
	stop(slow)
	slow.await("stopped: highlander: shutdown")
	next.await("working")
	stop(next)
}

func TestLostLeaseCutsALongStopShort(t *testing.T) {
	suite.NeedLong(t)
	c := onRedis(t)
	slow := c.start(config{Shutdown: 5 * time.Minute, StopsIn: 4 * time.Minute, ExitOnOverrun: true})
	slow.await("working")
	_ = slow.input.Close()
	slow.await("telling the child to stop")
	if err := c.redis.Freeze(); err != nil {
		t.Fatal(err)
	}
	slow.mustExit(1)
}
