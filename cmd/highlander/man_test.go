package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"highlander/cmd/highlander/internal/manpage"
)

func TestManPagesListEveryFlag(t *testing.T) {
	dir, root := t.TempDir(), newRootCommand()
	must(t, manpage.Write(root, dir))

	for _, name := range []string{"run", "elect", "status", "move", "ui", "clusters"} {
		page, err := os.ReadFile(filepath.Join(dir, "highlander-"+name+".1"))
		must(t, err)
		cmd, _, err := root.Find([]string{name})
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
