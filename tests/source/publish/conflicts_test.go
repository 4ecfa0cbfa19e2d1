package publish

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"highlander/internal/test/manual"
	"highlander/internal/test/suite"
)

// programWithLibrary takes the path of our root module, and a package of another library.
const programWithLibrary = `package main

import (
	"context"
	"fmt"
	"log"

	"%[1]s"
	"%[1]s/gossip"
	_ "%[2]s"
)

func main() {
	ctx := context.Background()
	cluster, err := gossip.Join(ctx, gossip.Config{Bind: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	if err := highlander.Run(ctx, cluster, "hello", func(context.Context) error { fmt.Print("hello"); return nil }); err != nil {
		log.Fatal(err)
	}
}
`

// Each library imports a package that memberlist's version of go-metrics lacks. If the error is gone, remove
// the library from the install page.
func TestInstallPageResolvesConflictsWithOtherLibraries(t *testing.T) {
	suite.NeedSoak(t)
	root := manual.Root(t)
	module := command(t, root, "go", "list", ".")
	t.Setenv("GOWORK", "off")

	conflict := strings.TrimSpace(manual.Block(t, "install.md", "does not contain"))
	upgradeSerf := manual.Block(t, "install.md", "go get github.com/hashicorp/serf")
	keepMetrics := manual.Block(t, "install.md", "go mod edit -replace github.com/hashicorp/go-metrics")
	for _, library := range []struct{ pkg, version, remedy string }{
		{"github.com/hashicorp/consul/api", "v1.34.5", upgradeSerf},
		{"github.com/hashicorp/serf/serf", "v0.10.2", upgradeSerf},
		{"github.com/hashicorp/raft", "v1.7.3", keepMetrics},
		{"github.com/hashicorp/vault/sdk/framework", "v0.23.0", keepMetrics},
	} {
		t.Run(library.pkg, func(t *testing.T) {
			app := t.TempDir()
			source := fmt.Appendf(nil, programWithLibrary, module, library.pkg)
			suite.Must(t, os.WriteFile(filepath.Join(app, "main.go"), source, 0o600))
			command(t, app, "go", "mod", "init", "app")
			command(t, app, "go", "get", library.pkg+"@"+library.version)
			command(t, app, "go", "mod", "edit", "-replace", module+"="+root)

			if out, err := exec.CommandContext(t.Context(), "go", "-C", app, "mod", "tidy").CombinedOutput(); !strings.Contains(string(out), conflict) {
				t.Fatalf("go mod tidy returned %v, want the error %q:\n%s", err, conflict, out)
			}

			command(t, app, "sh", "-ec", library.remedy)
			command(t, app, "go", "mod", "tidy")
			if out := command(t, app, "go", "run", "."); out != "hello" {
				t.Errorf("the program printed %q", out)
			}
		})
	}
}
