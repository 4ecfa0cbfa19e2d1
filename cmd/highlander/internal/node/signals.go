package node

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"

	"highlander/cmd/highlander/internal/guard"
)

// SignalWithin is the time within which signals count as one: a supervisor may send SIGTERM to all
// processes of a service, and timeout(1) sends it to highlander twice.
const SignalWithin = 100 * time.Millisecond

// SignalPolicy says what a subcommand does at each signal. The first SIGINT or SIGTERM always stops
// the node. Its functions are called on one goroutine, and must not block.
type SignalPolicy struct {
	// Stop begins a graceful stop. It may be called more than once if Forward is set.
	Stop func(os.Signal)

	// StopTime returns how long the stop may take, for systemd.
	StopTime func() time.Duration

	// Kill is called at each further SIGINT or SIGTERM. If it is nil, they have no effect.
	Kill func(os.Signal)

	// Reload, if set, is called at SIGUSR2.
	Reload func()

	// Forward, if set, gets the signals that belong to a command: see [guard.Forwarded]. SIGHUP is
	// one of them, and stops the node only when its terminal has closed. Without Forward, SIGHUP
	// stops the node as a first SIGTERM does.
	Forward func(syscall.Signal)

	// StopSignal, if set, stops the node instead of being forwarded. It does not count as a first
	// SIGINT or SIGTERM, unless it is one.
	StopSignal syscall.Signal
}

// signalHandler follows a [SignalPolicy].
type signalHandler struct {
	policy      SignalPolicy
	systemd     *Notifier
	signals     chan os.Signal
	hadTerminal bool

	terminatedAt time.Time // of the first signal that terminates the node
}

// catchSignals queues signals for handle, until close is called.
func catchSignals(policy SignalPolicy, systemd *Notifier) *signalHandler {
	h := &signalHandler{policy: policy, systemd: systemd, signals: make(chan os.Signal, 64)}

	caught := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if policy.Forward != nil {
		h.hadTerminal = hasTerminal() // before a SIGHUP can say that it is gone
		caught = append(caught, guard.Forwarded(h.hadTerminal)...)
	} else if !signal.Ignored(syscall.SIGHUP) { // as under nohup
		caught = append(caught, syscall.SIGHUP)
	}
	if policy.StopSignal != 0 {
		caught = append(caught, policy.StopSignal)
	}
	if policy.Reload != nil && reloadSignal != nil {
		caught = append(caught, reloadSignal)
	}
	signal.Notify(h.signals, caught...)
	return h
}

func (h *signalHandler) close() { signal.Stop(h.signals) }

// handle handles signals until ctx ends.
func (h *signalHandler) handle(ctx context.Context) {
	for {
		select {
		case sig := <-h.signals:
			h.handleSignal(sig.(syscall.Signal))
		case <-ctx.Done():
			return
		}
	}
}

func (h *signalHandler) handleSignal(sig syscall.Signal) {
	switch {
	case sig == syscall.SIGINT, sig == syscall.SIGTERM:
		h.terminate(sig, h.policy.Kill)
	case sig == syscall.SIGHUP && h.policy.Forward == nil:
		h.terminate(sig, nil)
	case sig == h.policy.StopSignal, sig == syscall.SIGHUP && h.hadTerminal && !hasTerminal():
		h.stop(sig)
	case sig == reloadSignal && h.policy.Reload != nil:
		h.policy.Reload()
	default:
		h.policy.Forward(sig)
	}
}

// terminate stops the node at its first call. Later it calls kill, unless that is nil or the signal
// was sent together with the first one.
func (h *signalHandler) terminate(sig syscall.Signal, kill func(os.Signal)) {
	switch {
	case h.terminatedAt.IsZero():
		h.terminatedAt = time.Now()
		h.stop(sig)
	case kill != nil && time.Since(h.terminatedAt) >= SignalWithin:
		kill(sig)
	}
}

func (h *signalHandler) stop(sig syscall.Signal) {
	h.policy.Stop(sig)
	h.systemd.stopping(h.policy.StopTime())
}

// hasTerminal reports whether this process has a controlling terminal that is still open.
func hasTerminal() bool {
	tty, err := os.Open("/dev/tty")
	if err != nil {
		return false
	}
	_ = tty.Close()
	return true
}
