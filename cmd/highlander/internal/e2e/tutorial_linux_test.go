package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"highlander/internal/test/manual"
	"highlander/internal/test/suite"
)

// TestTutorial types the whole tutorial into one bash.
func TestTutorial(t *testing.T) {
	t.Parallel()
	suite.IsolateNetwork(t)
	shell := newReader(t, "gossip://").prepare("exec bash")
	input, err := shell.cmd.StdinPipe()
	must(t, err)
	shell.start()
	t.Cleanup(func() {
		_ = input.Close() // the shell may have ended
		shell.await(shell.ended, "the shell and its jobs to end")
	})

	enter := func(commands string) (output string) {
		const file = "output"
		_, err := fmt.Fprintf(input, "{\n%s\n} </dev/null &>%s; echo \"exit $?\"\n", commands, file)
		must(t, err)
		exit := shell.stdout.next("exit ")
		text, err := os.ReadFile(filepath.Join(shell.cmd.Dir, file))
		must(t, err)
		if exit != "exit 0" {
			t.Fatalf("%s\n%s%s", commands, text, exit)
		}
		return string(text)
	}

	// As in a terminal, each job has a process group, and ends with the shell.
	enter(`set -m; trap 'kill $(jobs -p)' EXIT`)
	for _, block := range manual.Blocks(t, "tutorial.md") {
		if block.Language == "sh" {
			enter(block.Text)
			continue
		}
		for _, step := range manual.Steps(block.Text) {
			eventually(t, func() error { return step.Check(enter(step.Command + " || true")) })
		}
	}

	// The README shows the status of the broken job.
	_, problem, _ := strings.Cut(manual.Block(t, "../README.md", "$ highlander status"), "\n")
	if !strings.Contains(manual.Read(t, "tutorial.md"), problem) {
		t.Errorf("the tutorial does not have the README's output:\n%s", problem)
	}
}
