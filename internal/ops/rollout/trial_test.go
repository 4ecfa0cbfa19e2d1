package rollout

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"highlander"
	"highlander/highlandertest"
	"highlander/internal/hooks"
)

type noMark struct{}

func (noMark) Set()           {}
func (noMark) Clear()         {}
func (noMark) TakeOver() bool { return false }

func newTrial(t *testing.T) *Trial {
	node := highlandertest.New().Node("me")
	t.Cleanup(func() { _ = node.Close() }) // it cannot fail
	return New(node, hooks.NodeOf(node).NewHintPart(), "api", "v2", noMark{}, slog.New(slog.DiscardHandler))
}

func TestReadinessNamesTheNodesOwnCheck(t *testing.T) {
	trial := newTrial(t)
	for _, result := range []error{errors.New("not mounted"), nil} {
		own := highlander.Eligibility{Check: func(context.Context) error { return result }}
		if err := trial.Eligibility(own).Check(t.Context()); !errors.Is(err, result) {
			t.Errorf("the check returns %v, want %v", err, result)
		}
		if err := trial.Err(); strings.Contains(err.Error(), "--only-if") != (result != nil) {
			t.Errorf("after the result %v, the node is not ready because %v", result, err)
		}
	}
}

func TestStandingAsideIsNoWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trial := newTrial(t)
		trial.candidate.holder, trial.candidate.trialNode = "old#1", "twin#1"

		var log strings.Builder
		ctx, cancel := context.WithTimeout(t.Context(), pollInterval/2)
		defer cancel()
		spec := highlander.ChildSpec{ID: "api", Service: highlander.ServiceFunc(func(context.Context) error { return nil })}
		_ = highlander.Wrap(trial.cluster, spec, // it ends with ctx
			highlander.WithEligibility(trial.Eligibility(highlander.Eligibility{})),
			highlander.WithLogger(slog.New(slog.NewTextHandler(&log, nil)))).Serve(ctx)
		synctest.Wait()

		if got := log.String(); strings.Contains(got, "WARN") || !strings.Contains(got, "has to pass on twin first") {
			t.Errorf("the log is %q", got)
		}
	})
}
