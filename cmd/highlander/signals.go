package main

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"highlander/cmd/highlander/internal/guard"
)

// Signals that were sent at the same moment arrive within this time: a supervisor may send
// SIGTERM to all processes of a service, and timeout(1) sends it to highlander twice.
const signalWithin = 100 * time.Millisecond

// signalHandler stops highlander at SIGINT, SIGTERM or the command's stop signal and when its
// terminal closes. It forwards other signals to the command.
type signalHandler struct {
	signals     chan os.Signal
	program     *program
	stop        func()
	abort       func(cause error) // called at a second signal
	hadTerminal bool
	log         *slog.Logger

	terminatedAt time.Time // of the first SIGINT or SIGTERM
}

// catchSignals queues signals for handle, until close is called.
func catchSignals(program *program, stop func(), abort func(error), log *slog.Logger) *signalHandler {
	h := &signalHandler{
		signals:     make(chan os.Signal, 64),
		program:     program,
		stop:        stop,
		abort:       abort,
		hadTerminal: hasTerminal(), // before a SIGHUP can say that it is gone
		log:         log,
	}
	signal.Notify(h.signals, os.Interrupt, syscall.SIGTERM, program.command.StopSignal)
	signal.Notify(h.signals, guard.Forwarded(h.hadTerminal)...)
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
	terminates := sig == syscall.SIGINT || sig == syscall.SIGTERM
	switch {
	case terminates && h.terminatedAt.IsZero():
		h.terminatedAt = time.Now()
		h.stopAt(sig)
	case terminates && time.Since(h.terminatedAt) < signalWithin:
	case terminates:
		h.abort(errors.New("stopped at the second signal"))
		if h.program.running.Load() {
			h.log.Warn("killing the command at the second signal", "signal", sig.String())
			h.program.signal(syscall.SIGKILL)
		}
	case sig == h.program.command.StopSignal, sig == syscall.SIGHUP && h.hadTerminal && !hasTerminal():
		h.stopAt(sig)
	default:
		h.program.signal(sig)
	}
}

func (h *signalHandler) stopAt(sig syscall.Signal) {
	h.stop()
	h.log.Info("stopping at a signal", "signal", sig.String())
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
