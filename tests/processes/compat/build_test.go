//go:build unix

package compat

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
)

// checkout is the root of this repository.
const checkout = "../../.."

// binary returns the path of the release's command.
func (r *release) binary(t *testing.T) string {
	t.Helper()
	source := r.source(t)
	return r.artifact(t, "highlander", func(path string) error {
		return build(source, "./cmd/highlander", path)
	})
}

// build builds a main package of a workspace. It sets no flag that affects the compiler, so all
// releases share their compiled dependencies with a plain "go build" in this checkout. Omitting the
// debug information makes the link faster.
func build(workspace, pkg, path string) error {
	_, err := output(workspace, "go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", path, pkg)
	return err
}

// source returns a directory with the files of the release, under the module path that this
// checkout has.
func (r *release) source(t *testing.T) string {
	t.Helper()
	if r == current {
		return checkout
	}
	module, err := modulePath()
	must(t, err)

	return r.artifact(t, "source", func(dir string) error {
		if _, err := output(checkout, "git", "clone", "--quiet", "--no-checkout", ".", dir); err != nil {
			return err
		}
		if _, err := output(dir, "git", "checkout", "--quiet", r.commit); err != nil {
			return err
		}
		if strings.Contains(module, ".") { // the checkout has been published
			script := "internal/publish/publish.sh"
			if r.atLeast(v03) {
				script = "packaging/publish.sh"
			}
			if _, err := output(dir, "sh", script, module, "v0.0.1"); err != nil {
				return err
			}
		}
		return os.RemoveAll(filepath.Join(dir, ".git"))
	})
}

var modulePath = sync.OnceValues(func() (string, error) { return output(checkout, "go", "list", ".") })

// artifact returns the path of a file or directory that create derives from the release. Those of
// a published release are kept in the user's cache directory, those of this checkout for one run.
func (r *release) artifact(t *testing.T, name string, create func(path string) error) string {
	t.Helper()
	if r == current {
		return createOnce(t, filepath.Join(scratch, name), create)
	}
	module, err := modulePath()
	must(t, err)
	key := strings.Join([]string{r.commit[:7], url.PathEscape(module), runtime.Version(), runtime.GOARCH}, "-")
	return createOnce(t, filepath.Join(cacheDir(t), key, name), create)
}

func cacheDir(t *testing.T) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	must(t, err)
	return filepath.Join(cache, "highlander-compat")
}

// creations has a func() error for each path that was passed to createOnce.
var creations sync.Map

// createOnce creates path if it is missing, and returns it. Parallel tests share one call of create.
func createOnce(t *testing.T, path string, create func(path string) error) string {
	t.Helper()
	creation, _ := creations.LoadOrStore(path, sync.OnceValue(func() error { return createIfMissing(path, create) }))
	must(t, creation.(func() error)())
	return path
}

// createIfMissing gives create a temporary path, so that an interrupted or concurrent run leaves
// nothing incomplete.
func createIfMissing(path string, create func(path string) error) error {
	if _, err := os.Stat(path); err == nil {
		return nil
	}

	dir, name := filepath.Split(path)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	temporary, err := os.MkdirTemp(dir, "incomplete-*")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(temporary) }()

	if err := create(filepath.Join(temporary, name)); err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(temporary, name), path); err != nil && !os.IsExist(err) {
		return err
	}
	return nil
}

// output runs a program in a directory and returns its standard output.
func output(dir, program string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", cmd, err, out, stderr.String())
	}
	return strings.TrimSpace(string(out)), nil
}
