package publish

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"highlander/internal/test/manual"
	"highlander/internal/test/suite"
)

func TestInstallPageTakesModulesFromAGitServer(t *testing.T) {
	suite.NeedSoak(t)
	const repositoryOnPage = "git.example.com/highlander.git"
	script := manual.Block(t, "install.md", "export GOPRIVATE") + manual.Block(t, "install.md", "go mod tidy")
	module := command(t, manual.Root(t), "go", "list", ".")
	checkout := copyCheckout(t)
	command(t, checkout, "git", "branch", "--move", "--force", "main")

	// The shared module cache would keep a clone of each run's repository.
	t.Setenv("GOMODCACHE", t.TempDir())
	t.Setenv("GOFLAGS", command(t, ".", "go", "env", "GOFLAGS")+" -modcacherw")
	t.Setenv("GOWORK", "off")

	for _, repository := range []string{repositoryOnPage, "github.com/example/highlander"} {
		host, _, _ := strings.Cut(repository, "/")
		t.Run(host, func(t *testing.T) {
			redirectGit(t, "https://"+strings.TrimSuffix(repository, ".git"), checkout)
			app := t.TempDir()
			source := fmt.Appendf(nil, programWithLibrary, module, module+"/postgres")
			suite.Must(t, os.WriteFile(filepath.Join(app, "main.go"), source, 0o600))

			command(t, app, "go", "mod", "init", "app")
			command(t, app, "sh", "-ec", strings.NewReplacer(repositoryOnPage, repository, "git.example.com", host).Replace(script))
			if out := command(t, app, "./app"); out != "hello" {
				t.Errorf("the program printed %q", out)
			}
		})
	}
}

// redirectGit makes git fetch a URL from a local directory, and forbids it to use the network.
func redirectGit(t *testing.T, url, directory string) {
	config := filepath.Join(t.TempDir(), "gitconfig")
	t.Setenv("GIT_CONFIG_GLOBAL", config)
	command(t, directory, "git", "config", "--file", config, "url.file://"+directory+".insteadOf", url)
	command(t, directory, "git", "config", "--file", config, "protocol.allow", "never")
	command(t, directory, "git", "config", "--file", config, "protocol.file.allow", "always")
}
