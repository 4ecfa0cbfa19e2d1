package main

import (
	"context"
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"highlander/internal/fleet"
	"highlander/internal/test/suite"
)

func TestDemoTellsItsStoryAndEndsWithATable(t *testing.T) {
	suite.Quick(t)
	t.Parallel()
	demo := start(t, "demo")
	for _, want := range []string{
		"Starting three node processes", "runs the child; the others wait", "gracefully", "cleaned up and released",
		"SIGKILL", "after the kill", "Cutting the network", "both run the child", "Healing", "never noticed",
	} {
		demo.stdout.next(want)
	}
	demo.exits(0)
	const row = `(?m)^ *%s  +\d+(\.\d+)? (ms|s)$`
	for _, want := range []string{
		"three nodes started -> one runs the child", "graceful hand-over: child returned -> running elsewhere", "kill -9 -> running elsewhere",
		"netsplit -> the other side runs the child, too", "healed -> one left",
	} {
		if !regexp.MustCompile(strings.Replace(row, "%s", regexp.QuoteMeta(want), 1)).MatchString(demo.stdout.all()) {
			t.Errorf("the table has no %q", want)
		}
	}
	if strings.ContainsAny(demo.stdout.all(), "\x1b\r") {
		t.Error("there are codes for a terminal in the pipe")
	}
	if log := demo.stderr.all(); log != "" {
		t.Errorf("it writes to standard error: %q", log)
	}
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
		if err := playDemo(t.Context(), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the demo ends with %v, want %q", err, want)
		}
	}
}
