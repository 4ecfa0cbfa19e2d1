package story

import (
	"time"

	"highlander/store"
)

// The times and counts of the product, under the page that describes their subject. A value that the
// page leaves out is explained at the product's constant. They are repeated here so that the rules do
// not hold the product to itself.
const (
	// docs/reference/restarts.md
	stableAfter  = time.Minute // a run of this length resets the count for restarts
	firstBackoff = time.Second
	yieldTime    = time.Second // a node whose child has failed lets others queue up first

	// docs/reference/placement.md
	goLastTime      = time.Minute
	failedLastTime  = 10 * time.Minute
	spreadQuietTime = 10 * time.Second
	probationTime   = 5 * time.Minute
	trialTime       = 10 * time.Second
	firstTrialPause = 5 * time.Second
	trialRetryTime  = time.Minute
	lookInterval    = time.Second // of a node whose revision is on trial

	// docs/reference/ticks.md
	maxReruns       = 3
	failedTickLimit = 3
	checkValidity   = 10 * time.Second
	checkGrace      = 5 * time.Second  // until a crontab leaves a host that fails its check
	busyGrace       = 40 * time.Second // the same, while anything runs
	reportWait      = 10 * time.Second // for a report on an open run, on a server or with a quorum

	// docs/go/job-sets.md
	listInterval = time.Minute

	// the help of "highlander cron trigger"
	waitVacancy = 30 * time.Second
	waitOutage  = 2 * time.Minute
	waitLag     = 2 * time.Second // the wait polls every second

	// docs/reference/embedded.md
	giveUpTime  = 3 * time.Second  // until a node that does not answer is given up
	lapseTime   = 4 * time.Second  // a node that lacks its quorum for this long loses its leases
	silenceTime = 5 * time.Second  // the ids of a silent node move after this time, plus their time to stop
	mergeTime   = 5 * time.Second  // after a netsplit has healed
	folderWait  = 30 * time.Second // for missing state folders, after all nodes have restarted

	// docs/design/server-protocol.md
	witnessWait    = 6 * time.Second        // longest wait for steady nodes to renew, after a possible second drop-out
	answerInterval = 200 * time.Millisecond // between the renewals of a roll call, outside a crowd

	// docs/design/embedded-protocol.md
	deadFolderTime = time.Minute // other folders list the folder of a dead node for this long

	// docs/operate/troubleshooting.md
	crashLoopFailures = 3
	hangsAfterTicks   = 3
	overdueAfter      = time.Minute
	maxQueueTime      = time.Minute
	minRecoveryTime   = 10 * time.Second
	maxRecoveryTime   = 10 * time.Minute
	slowFactor        = 5
	minSlowRun        = 5 * time.Minute
)

// recoveryTime returns how long a run has to be healthy to outlast failed runs of a length.
func recoveryTime(failedRun time.Duration) time.Duration {
	return min(max(2*failedRun, minRecoveryTime), maxRecoveryTime)
}

const (
	// handOverTime is how long a free id may take to start on a node that waits for it. It allows
	// for the pause of a new watch, the head start of an heir, and a few polls.
	handOverTime = 2 * time.Second

	// releaseTimeout is how long a node tries to release a lease before it begins its back-off.
	releaseTimeout = 5 * time.Second

	// probeTime is how long Inspect on a new node may watch a session that looks silent.
	probeTime = 3500 * time.Millisecond

	// noticeTime is how long a node may take to notice a write of another one.
	noticeTime = 2 * store.DefaultPollInterval

	// maxPingAge is how old the last answered ping of a healthy embedded node may be: the interval
	// of the pings, and one tick.
	maxPingAge = 600 * time.Millisecond

	// lapseCheckTime is how long an embedded coordinator takes to confirm that the leases of a silent
	// node have lapsed: it asks its followers at its next tick, and waits for their answers.
	lapseCheckTime = 200 * time.Millisecond

	// maxProbeInterval is how long memberlist may spend on each dead node while no node answers its probes.
	maxProbeInterval = 3200 * time.Millisecond

	// redialTime is how long embedded nodes may take to greet each other after a short netsplit. TCP
	// repeats a lost attempt to connect after a second.
	redialTime = 1100 * time.Millisecond
)

// timeToStop returns how much of its lease a child must have left when it learns of the loss.
func (c Cluster) timeToStop(child Child) time.Duration {
	if !c.isServer() {
		return child.shutdown()
	}
	return min(child.shutdown(), c.ttl()/2-100*time.Millisecond)
}

// survivableOutage returns the longest outage that must not stop a child: see docs/reference/servers.md.
func (c Cluster) survivableOutage(child Child) time.Duration {
	if c.Kind == Embedded {
		return lapseTime - maxPingAge - redialTime
	}
	return c.survivableServerOutage(child, max(time.Second, c.ttl()/16))
}

// survivableOutageOfNewHolder is survivableOutage for a node that has not yet renewed its session as a
// holder. Its last renewal may be as old as a standby's.
func (c Cluster) survivableOutageOfNewHolder(child Child) time.Duration {
	if !c.isServer() {
		return c.survivableOutage(child)
	}
	return c.survivableServerOutage(child, c.ttl()/4)
}

func (c Cluster) survivableServerOutage(child Child, renewInterval time.Duration) time.Duration {
	const retryTime = 400 * time.Millisecond
	return max(c.ttl()*98/100-c.timeToStop(child), c.RideOut) - renewInterval - retryTime
}

// reconnectTime returns how long a node may take to work again after an outage, whatever the TTL.
func (c Cluster) reconnectTime() time.Duration {
	if c.Kind == Embedded {
		return mergeTime
	}
	return 2 * time.Second
}
