package main

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"highlander/cmd/highlander/internal/cli"
	"highlander/cmd/highlander/internal/cli/manpage"
)

func TestEachCommandHasHelpWithAnExample(t *testing.T) {
	root := newRootCommand()
	commands := 0
	for _, cmd := range root.Commands() {
		if cmd.Name() == "help" || cmd.Name() == "completion" || !cmd.Runnable() || cmd.Hidden {
			continue
		}
		commands++
		help := command(t, cmd.Name(), "--help")
		if again := command(t, "help", cmd.Name()); again != help {
			t.Errorf("help %s differs from %[1]s --help", cmd.Name())
		}
		for _, want := range []string{"Usage:\n  highlander " + cmd.Name(), "Examples:\n  highlander " + cmd.Name()} {
			if !strings.Contains(help, want) {
				t.Errorf("%s --help has no %q", cmd.Name(), want)
			}
		}
	}
	if commands < 6 {
		t.Errorf("there are only %d commands", commands)
	}
	if help := command(t, "--help"); help != command(t, "help") || !strings.Contains(help, "Examples:\n  highlander serve") {
		t.Error("highlander --help lacks an example, or differs from highlander help")
	}
}

func TestRemovedCommandsNameTheirReplacement(t *testing.T) {
	for name, want := range map[string]string{"bench": "go run ./bench", "witness": "etcd"} {
		var log bytes.Buffer
		if code := execute([]string{name, "--json"}, io.Discard, &log); code != cli.ExitUsage || !strings.Contains(log.String(), want) {
			t.Errorf("%s exits with %d and says %q", name, code, log.String())
		}
	}
	if command(t, "version") != command(t, "--version") {
		t.Error("version differs from --version")
	}
}

func TestCompletion(t *testing.T) {
	for _, shell := range []string{"bash", "fish", "powershell", "zsh"} {
		if script := command(t, "completion", shell); !strings.Contains(script, "highlander") {
			t.Errorf("there is no completion for %s", shell)
		}
	}
	// What the scripts ask for.
	for typed, want := range map[string]string{"r": "run", "se": "serve"} {
		var out bytes.Buffer
		if execute([]string{"__complete", typed}, &out, io.Discard); !strings.HasPrefix(out.String(), want+"\t") {
			t.Errorf("%s is completed to %q, not to %s", typed, out.String(), want)
		}
	}
}

func TestVersion(t *testing.T) {
	if got := command(t, "--version"); !strings.HasPrefix(got, "highlander version ") || strings.Count(got, "\n") != 1 {
		t.Errorf("the version is %q", got)
	}
}

func TestOutputThatCannotBeWrittenIsAnError(t *testing.T) {
	var log bytes.Buffer
	if code := execute([]string{"schema", "--cluster", "postgres://db/jobs"}, brokenWriter{}, &log); code != cli.ExitFailure || log.String() != "highlander: the disk is full\n" {
		t.Errorf("it exits with %d and says %q", code, log.String())
	}
}

type brokenWriter struct{}

func (brokenWriter) Write([]byte) (int, error) { return 0, errors.New("the disk is full") }

func TestSlipsInStatusAndForgetAreUsageErrors(t *testing.T) {
	for args, cause := range map[string]string{
		"status --check --json":    "--check has no value",
		"status --check=":          "--check: ",
		"status --check x --watch": "cannot be combined",
		"move x --to --json":       "--to has no value",
		"forget":                   "1 arg",
	} {
		var stdout, stderr strings.Builder
		code := execute(append(strings.Fields(args), "--cluster", alone), &stdout, &stderr)
		if code != cli.ExitUsage || !strings.Contains(stderr.String(), cause) {
			t.Errorf("%s: exit code %d, %q", args, code, stderr.String())
		}
	}
}

func TestManPagesListEveryFlag(t *testing.T) {
	dir, root := t.TempDir(), newRootCommand()
	must(t, manpage.Write(root, dir))

	for _, name := range []string{"serve", "run", "elect", "status", "move", "ui", "clusters", "cron", "cron next"} {
		page, err := os.ReadFile(filepath.Join(dir, "highlander-"+strings.ReplaceAll(name, " ", "-")+".1"))
		must(t, err)
		cmd, _, err := root.Find(strings.Fields(name))
		must(t, err)
		cmd.Flags().VisitAll(func(flag *pflag.Flag) {
			want := ".B " + strings.ReplaceAll("--"+flag.Name, "-", `\-`)
			if !flag.Hidden && !strings.Contains(string(page), want) {
				t.Errorf("the page of %s lacks --%s", name, flag.Name)
			}
		})
	}
	if _, err := os.Stat(filepath.Join(dir, "highlander-man.1")); err == nil {
		t.Error("a hidden command has a page")
	}
}
