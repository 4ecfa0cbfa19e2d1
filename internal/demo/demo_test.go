package demo

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"highlander/internal/fleet"
	"highlander/internal/test/suite"
)

func TestMain(m *testing.M) {
	fleet.Main(nil, nil)
	m.Run()
}

func TestDemoFailsWhenSomethingDoesNotHold(t *testing.T) {
	suite.NeedCI(t)
	steps := demoSteps
	t.Cleanup(func() { demoSteps = steps })
	for want, lie := range map[string]func(*fleet.Fleet, context.Context, string) (fleet.TakeOver, error){
		"before that of": func(f *fleet.Fleet, ctx context.Context, id string) (fleet.TakeOver, error) {
			taken, err := f.TakeOver(ctx, (*fleet.Fleet).Stop, id)
			taken.Took = -time.Second
			return taken, err
		},
		"2 nodes run the child": func(f *fleet.Fleet, ctx context.Context, id string) (fleet.TakeOver, error) {
			taken, err := f.TakeOver(ctx, (*fleet.Fleet).CutOff, id)
			taken.From = taken.To
			return taken, err
		},
	} {
		demoSteps = append(steps[:1:1], steps[1])
		demoSteps[1].take = lie
		if err := Play(t.Context(), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the demo ends with %v, want %q", err, want)
		}
	}
}
