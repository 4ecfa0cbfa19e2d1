package cron

import (
	"cmp"
	"context"
	"slices"
	"time"

	"highlander/internal/base/safeerr"
	"highlander/internal/hooks"
)

// The last lines of a failed run are part of its highlander.Failure. A run that hangs or that an
// operator stops has no Failure, and a node that dies cannot report one. So the state has the last
// lines of one such run.

const (
	// The output of a run is saved with every other change, and by itself at these times.
	firstOutputAfter = 10 * time.Second
	outputInterval   = time.Minute

	outputSaveTimeout = time.Second

	// In a full checkpoint, the output shrinks to minOutputLen before the results lose any detail.
	maxOutputLen = 1000
	minOutputLen = 160
)

// runOutput is the end of what an attempt has printed. It names the attempt, because releases up to
// 0.4 keep it in the state for ever.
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

// shorten drops the beginning of the text, and reports whether it was long enough for that.
func (o *runOutput) shorten() bool {
	if len(o.Text) <= minOutputLen {
		return false
	}
	o.Text = safeerr.Tail(o.Text, hooks.MaxOutputLines, max(minOutputLen, len(o.Text)*3/4))
	return true
}

// finishOutput takes the output out of the state when an attempt has ended, unless an operator has
// stopped it. If the attempt was on another node, that output is all that this holder knows.
func (m *stateMachine) finishOutput(run *entry) {
	run.evidence.Output = cmp.Or(run.evidence.Output, m.Output.of(*run))
	switch {
	case run.byOperator:
		m.Output = newRunOutput(*run, run.evidence.Output)
	case len(m.runsInProgress()) == 0, m.Output.of(*run) != "":
		m.Output = runOutput{}
	}
}

// noteOutput puts the output of the oldest attempt that is going into the state, and returns that
// attempt, or nil. A daemon neither hangs nor is interrupted, so its output is left out.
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

// saveOutput saves new output if that is due. Unlike any other save it may fail, since a full disk
// must not stop a run for the sake of its last lines.
func (h *holder) saveOutput() {
	a := h.noteOutput()
	if a == nil || h.changed || h.Output == a.savedOutput || time.Now().Before(a.outputDue) {
		return
	}
	a.outputDue = time.Now().Add(outputInterval)

	ctx, cancel := context.WithTimeout(h.runCtx, outputSaveTimeout)
	defer cancel()
	whole := h.Output // encode may shorten it
	if data, err := h.encode(); err == nil && h.control.State.Save(ctx, data) == nil {
		a.savedOutput = whole
	}
}
