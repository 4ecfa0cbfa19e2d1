// Package memory is a cluster of one process, for a program that runs as a single instance. Workers,
// jobs, supervisors, checkpoints, probes, metrics and the page work as on any other cluster, so the
// program needs no second code path. The cluster opens no socket or file, and does nothing while it is
// idle.
//
// Call [New], or import the package and pass the URL "memory://" to [highlander.Open]:
//
//	import _ "highlander/memory"
//
// Each process runs its own child. Two processes know nothing of each other, so both run every worker
// and every tick, even if they overlap only during a deploy.
//
// The cluster forgets everything when the process ends: checkpoints, the results of jobs, and pauses. A
// tick that falls into a restart neither runs nor is recorded. If one host must catch up on such ticks,
// use "gossip://?state=DIR" of package [highlander/gossip] instead.
//
// Fencing tokens are derived from the time of day in milliseconds. They grow across a restart, and when
// the program moves to a cluster on a server, unless the clock is set back or the process has recently
// taken more than a thousand leases a second.
//
// [highlander.Cluster.Forget] frees all memory of an id, including its checkpoint, unless it is a paused
// job. A supervisor calls it a few seconds after a child was removed.
//
// The highlander command cannot reach this cluster. Use package [highlander/ui] or [highlander/cron.Client]
// within the program.
package memory

import (
	"context"
	"errors"
	"io"

	"highlander"
	"highlander/internal/base/nodename"
	"highlander/internal/connect/driver"
	"highlander/internal/inmemory"
)

// New returns a new cluster whose only node is the caller. Each call returns a separate cluster, so call
// it once and share the result.
func New() highlander.Cluster {
	host, err := nodename.OrHost("", "")
	if err != nil { // the name is only shown, and need not be unique
		host = "localhost"
	}
	return inmemory.NewLone(host)
}

func init() { driver.Register(driver.Memory, urlDriver{}) }

type urlDriver struct{}

// Open returns a new cluster. Its error does not repeat the URL, which may have a password.
func (urlDriver) Open(_ context.Context, url string) (io.Closer, error) {
	if url != "memory://" {
		return nil, errors.New("nothing may follow memory://, which has no host, path or parameters")
	}
	return New(), nil
}
