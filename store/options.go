package store

import (
	"cmp"
	"fmt"
	"log/slog"
	"time"

	"highlander/store/internal/leasing"
)

// DefaultTTL is how long a lease lasts without renewal, unless Options.TTL says
// otherwise: highlander.DefaultShutdown fits into it.
const DefaultTTL = 12 * time.Second

// Options are the settings of a Cluster. The zero value is good.
type Options struct {
	// Name is the first part of the node's name; the host name by default. Nodes may
	// share it: the second part is random.
	Name string

	// TTL is how long a lease lasts without renewal, 1 s to 10 min; DefaultTTL by
	// default. Nodes may differ in it. The time that a child may take to stop must
	// fit into it: see Cluster.CheckStopWithin.
	TTL time.Duration

	// RenewInterval is the time between two renewals while the node holds a lease. A shorter
	// interval lets a running child survive a longer outage of the server. The maximum is a quarter
	// of the TTL, which is also the interval of a node that holds no lease. If zero, it is one
	// second or a sixteenth of the TTL, whichever is longer, but not above the maximum. While the
	// server is slow, the node lengthens the interval, up to slightly more than the maximum.
	RenewInterval time.Duration

	// RideOut is how long after its last renewal a node keeps its children running while it cannot
	// reach the server; at most 24 h. During that time the node starts nothing new, and saving a
	// checkpoint blocks. If RideOut is zero, the default, a child is stopped before its lease
	// expires.
	//
	// RideOut can make two children run at once. If only this node is cut off, another node takes
	// over after the TTL as usual, and both children run until this node reconnects or RideOut has
	// passed. So [highlander.Lease.Expires] no longer guarantees that no other node runs the child.
	//
	// If a child ends during the outage, [highlander.Run] waits for the server, so that it can
	// record the result. The result is lost if the context ends first, or if the server has lost
	// its data.
	RideOut time.Duration

	// PollInterval is how often a store that polls (see [NewPoller]) reads the server; at most a
	// quarter of the TTL, and [DefaultPollInterval] if zero. Package mysql always polls. In package
	// postgres, setting PollInterval also selects polling instead of notifications. The other
	// servers' packages do not poll.
	PollInterval time.Duration

	// WithoutCreate stops packages postgres and mysql from creating the lease table if it is
	// missing. An administrator must then create the table.
	WithoutCreate bool

	// Logger gets outages and take-overs; slog.Default() by default. A log that hangs
	// delays nothing but Close, by a second.
	Logger *slog.Logger

	// WithoutProof says that something may outlive this process, such as a command that
	// it has started. So the death of the process does not free its leases, even if its
	// host or the server could prove it: the leases expire, or [EndNode] frees them.
	WithoutProof bool

	// Clock is for tests in virtual time. It must never return 0 nor go back, and must go
	// on while the machine sleeps, as the default does on Linux. A node with a Clock neither
	// gives nor seeks a proof of death on its host.
	Clock func() time.Duration
}

// Option is a setting of a Cluster, for the packages that open one on a server.
type Option func(*Options)

// WithName sets Options.Name.
func WithName(name string) Option { return func(o *Options) { o.Name = name } }

// WithTTL sets Options.TTL; zero leaves it as it is.
func WithTTL(ttl time.Duration) Option { return func(o *Options) { o.TTL = cmp.Or(ttl, o.TTL) } }

// WithRideOut sets [Options.RideOut], which keeps children running during an outage of the server.
// Zero turns that off.
func WithRideOut(d time.Duration) Option { return func(o *Options) { o.RideOut = d } }

// WithLogger sets Options.Logger.
func WithLogger(log *slog.Logger) Option { return func(o *Options) { o.Logger = log } }

// WithoutProof sets Options.WithoutProof.
func WithoutProof() Option { return func(o *Options) { o.WithoutProof = true } }

// WithPollInterval sets Options.PollInterval.
func WithPollInterval(d time.Duration) Option { return func(o *Options) { o.PollInterval = d } }

// WithoutCreate sets [Options.WithoutCreate] to true, so that a missing lease table is not created.
func WithoutCreate() Option { return func(o *Options) { o.WithoutCreate = true } }

// With returns a copy of the options with other settings.
func (o Options) With(opts ...Option) Options {
	for _, set := range opts {
		set(&o)
	}
	return o
}

func (o Options) checkTimes() error {
	if o.TTL < leasing.MinTTL || o.TTL > leasing.MaxTTL {
		return fmt.Errorf("Options.TTL is %v; %v to %v are allowed", o.TTL, leasing.MinTTL, leasing.MaxTTL)
	}
	if most := leasing.MaxRenewInterval(o.TTL); o.RenewInterval < 0 || o.RenewInterval > most {
		return fmt.Errorf("Options.RenewInterval is %v; with a TTL of %v, at most %v is allowed", o.RenewInterval, o.TTL, most)
	}
	if o.RideOut < 0 || o.RideOut > leasing.MaxRideOut {
		return fmt.Errorf("Options.RideOut is %v; 0s to %v are allowed", o.RideOut, leasing.MaxRideOut)
	}
	if most := o.TTL / 4; o.PollInterval < 0 || o.PollInterval > most {
		return fmt.Errorf("Options.PollInterval is %v; with a TTL of %v, at most %v is allowed", o.PollInterval, o.TTL, most)
	}
	return nil
}

// CheckStopWithin returns an error, with the arithmetic, if a child that may take d to
// stop does not fit into the TTL. Acquire refuses it with the same words.
func (c *Cluster) CheckStopWithin(d time.Duration) error {
	if most := leasing.MaxStopWithin(c.config.TTL); d > most {
		return fmt.Errorf("%v to stop do not fit into a TTL of %v: at most half of it, less %v, which is %v; a TTL of %v is needed",
			d, c.config.TTL, leasing.StopMargin, most, (2*(d+leasing.StopMargin)).Truncate(time.Second)+time.Second)
	}
	return nil
}
