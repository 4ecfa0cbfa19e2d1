package node

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"highlander"
	"highlander/gossip"
	"highlander/internal/base/retry"
	"highlander/internal/connect/pagetoken"
	"highlander/internal/hooks"
)

// This file has what a process gets from the lease under which it runs: its deadline and its environment.

const (
	// DefaultPatience is much shorter than the library's: the guard kills the command of a
	// frozen highlander, so other nodes can take over early without an overlap.
	DefaultPatience = 3 * time.Second

	// DefaultQuorumPatience is the default with a quorum. There, a node keeps its leases through a
	// stall of up to 4 s, and the others wait about 10 s before they take over. A shorter patience
	// would kill the command needlessly, and a longer one would delay the take-over.
	DefaultQuorumPatience = 6 * time.Second

	// In an embedded cluster, the guard kills the command this long before the patience of a
	// frozen highlander is up. With the default patience that is after 1.8 s, and nodes of
	// releases that know no patience take over after 2.2 s at the earliest.
	patienceMargin = 1200 * time.Millisecond

	// KillMargin is how long before its lease expires a command is killed: the guard has to be
	// scheduled, and the kernel has to tear down processes that may be many and large. On two cores
	// with a load of 25, the last of 32 processes was gone 153 ms after its deadline, and 380 ms
	// without a cgroup (BenchmarkDeadlineToGone of the guard).
	KillMargin = 400 * time.Millisecond

	leasePollInterval = 100 * time.Millisecond
)

// Deadline returns when the guard has to kill the command, unless it gets a later deadline first.
// leaseEnd is zero in an embedded cluster without a quorum, and patience is zero on a server.
func Deadline(leaseEnd time.Time, patience time.Duration) time.Time {
	frozen, expired := time.Now().Add(FrozenAfter(patience)), leaseEnd.Add(-KillMargin)
	// With a quorum both count: a coordinator without one takes over when the patience is up.
	if leaseEnd.IsZero() || (patience != 0 && frozen.Before(expired)) {
		return frozen
	}
	return expired
}

// commandDeadline returns the deadline function for one run of a command under the lease in ctx.
//
// The function's first call also confirms the lease. The guard's client makes that call before it checks ctx
// and starts the command. So a freeze cannot cause a start under a lost lease: the confirmation detects an
// earlier freeze, and a later freeze makes the deadline expire.
func commandDeadline(ctx context.Context, patience time.Duration) func() time.Time {
	lease, _ := highlander.FromContext(ctx)
	confirm := sync.OnceFunc(func() { hooks.ConfirmLease(ctx) })
	return func() time.Time {
		deadline := Deadline(lease.Expires(), patience)
		confirm()
		return deadline
	}
}

// AwaitLease waits until the lease in ctx is known to be still valid, or until ctx ends. A child calls it after
// missing its deadline. If the child returned at once, it would count as failed even if it had in fact lost its
// lease.
func AwaitLease(ctx context.Context) {
	lease, _ := highlander.FromContext(ctx)
	for hooks.ConfirmLease(ctx) {
		expires := lease.Expires()
		if expires.IsZero() || time.Until(expires) > KillMargin || !retry.Sleep(ctx, leasePollInterval) {
			return
		}
	}
}

// FrozenAfter returns how long the guard lets the command of a silent highlander live in an
// embedded cluster. A patience below the default makes no take-over faster.
func FrozenAfter(patience time.Duration) time.Duration {
	return max(patience, DefaultPatience) - patienceMargin
}

// leaseEnviron returns the environment of a command that runs under a lease, with more variables. It
// lacks the key of the cluster and the page's token.
func leaseEnviron(lease highlander.LeaseInfo, more ...string) []string {
	return leaseEnvironFrom(os.Environ(), lease, more...)
}

// leaseEnvironFrom is [leaseEnviron] for a command that inherits only the given variables. It modifies inherited.
func leaseEnvironFrom(inherited []string, lease highlander.LeaseInfo, more ...string) []string {
	isSecret := func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return name == gossip.KeyEnv || name == pagetoken.Env
	}
	env := append(append(slices.DeleteFunc(inherited, isSecret), more...),
		"HIGHLANDER_ID="+lease.ID,
		"HIGHLANDER_NODE="+lease.Node,
		"HIGHLANDER_TOKEN="+strconv.FormatUint(lease.Token(), 10),
	)
	return (&exec.Cmd{Env: env}).Environ() // drops the values of an outer highlander
}
