package cron

import (
	"cmp"
	"context"
	"slices"
	"time"

	"highlander/internal/base/safeerr"
	"highlander/internal/hooks"
)

// The last lines of output of a failed run are stored in its highlander.Failure. But there is no
// Failure for a run that hangs, waits for a retry or was stopped by an operator, and a node that dies
// cannot write one. For these cases, the job's state has the last lines of output of one run.

const (
	// A run's output is included in every save of the state. If nothing but the output has changed,
	// the state is saved no earlier than firstOutputAfter after the attempt's start, and then at
	// most once in each outputInterval.
	firstOutputAfter = 10 * time.Second
	outputInterval   = time.Minute

	outputSaveTimeout = time.Second

	// The stored output has at most maxOutputLen bytes. If the checkpoint is full, the output is
	// shortened to minOutputLen before the results lose any detail.
	maxOutputLen = 1000
	minOutputLen = 160
)

// runOutput has the last lines that an attempt has printed. Tick and Attempt identify that attempt
// among the open runs and the results.
type runOutput struct {
	Tick    unixMilli `json:"t"`
	Attempt int       `json:"a"`
	Text    string    `json:"text"`
}

func newRunOutput(run entry, printed string) runOutput {
	text := safeerr.Tail(safeerr.ForStorage(printed), hooks.MaxOutputLines, maxOutputLen)
	if text == "" {
		return runOutput{}
	}
	return runOutput{Tick: run.Tick, Attempt: run.Attempts, Text: text}
}

// of returns the text if it belongs to the last attempt of run, or else "".
func (o runOutput) of(run entry) string {
	if o.Tick != run.Tick || o.Attempt != run.Attempts {
		return ""
	}
	return o.Text
}

// shorten removes about a quarter of the text from its beginning. It reports false if the text is
// already as short as minOutputLen.
func (o *runOutput) shorten() bool {
	if len(o.Text) <= minOutputLen {
		return false
	}
	o.Text = safeerr.Tail(o.Text, hooks.MaxOutputLines, max(minOutputLen, len(o.Text)*3/4))
	return true
}

// finishOutput is called when an attempt or a run ends. If the attempt's result has no output, as when
// it ran on another node, the result gets the output from the state. state.Output is then cleared,
// with two exceptions: it keeps the output of an attempt that an operator has stopped, and the
// output of another run while runs are still in progress.
func (m *stateMachine) finishOutput(run *entry) {
	run.evidence.Output = cmp.Or(run.evidence.Output, m.Output.of(*run))
	switch {
	case run.byOperator:
		m.Output = newRunOutput(*run, run.evidence.Output)
	case len(m.runsInProgress()) == 0, m.Output.of(*run) != "":
		m.Output = runOutput{}
	}
}

// noteOutput copies the output of the oldest running attempt into the state, and returns that
// attempt, or nil. It ignores @reboot jobs: the output is stored to explain a run that hangs or is
// cut off, and for @reboot it is normal that a run lasts until its holder stops.
func (h *holder) noteOutput() *attempt {
	i := slices.IndexFunc(h.attempts, func(a *attempt) bool { return !a.inBackground })
	if i < 0 || h.plan.kind.OpenEnded {
		return nil
	}
	a := h.attempts[i]
	if read := a.readOutput.Load(); read != nil {
		h.Output = newRunOutput(a.run, (*read)())
	}
	return a
}

// saveOutput saves the state if the oldest running attempt has new output, and its outputDue has
// passed. Unlike holder.save, it ignores errors, because a failure to store output, as on a full
// disk, must not stop the run.
func (h *holder) saveOutput() {
	a := h.noteOutput()
	if a == nil || h.changed || h.Output == a.savedOutput || time.Now().Before(a.outputDue) {
		return
	}
	a.outputDue = time.Now().Add(outputInterval)

	ctx, cancel := context.WithTimeout(h.runCtx, outputSaveTimeout)
	defer cancel()
	whole := h.Output // copied first, because encode may shorten h.Output
	if data, err := h.encode(); err == nil && h.control.State.Save(ctx, data) == nil {
		a.savedOutput = whole
	}
}
