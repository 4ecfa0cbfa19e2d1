package e2e

import (
	"regexp"
	"strings"
	"testing"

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
