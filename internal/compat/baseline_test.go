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

	"highlander/internal/test/suite"
)

const (
	// baseline is the commit of the oldest release that is supported.
	baseline = "419bacc2df815715ce9c9e1f67a014176879f01c"

	// checkout is the root of this repository.
	checkout = "../.."
)

// scratch is a directory that is removed after the last test.
var scratch string

func TestMain(m *testing.M) {
	if dir := os.Getenv(childEnv); dir != "" {
		runChild(dir)
		return
	}
	suite.Parallel(8)

	var err error
	if scratch, err = os.MkdirTemp("", "highlander-compat-*"); err != nil {
		panic(err)
	}
	defer func() { _ = os.RemoveAll(scratch) }()
	m.Run()
}

// release is a build of the command.
type release struct {
	name   string
	binary string
}

// releases returns the commands of the baseline and of this checkout.
func releases(t *testing.T) (old, current release) {
	t.Helper()
	needBaseline(t)
	oldBinary, err := baselineCommand()
	must(t, err)
	currentBinary, err := currentCommand()
	must(t, err)
	return release{"old", oldBinary}, release{"current", currentBinary}
}

// needBaseline skips a test unless long tests run and the history reaches back to the baseline.
func needBaseline(t *testing.T) {
	t.Helper()
	suite.NeedLong(t)
	_, err := output(checkout, "git", "cat-file", "-e", baseline)
	suite.Need(t, "history", err)
}

var currentCommand = sync.OnceValues(func() (string, error) {
	binary := filepath.Join(scratch, "highlander")
	_, err := output(checkout, "go", "build", "-o", binary, "./cmd/highlander")
	return binary, err
})

var baselineCommand = sync.OnceValues(func() (string, error) {
	source, err := baselineSource()
	if err != nil {
		return "", err
	}
	return cached("highlander", func(path string) error {
		_, err := output(source, "go", "build", "-buildvcs=false", "-o", path, "./cmd/highlander")
		return err
	})
})

// baselineSource returns a directory with the files of the baseline, under the module path
// that this checkout has.
var baselineSource = sync.OnceValues(func() (string, error) {
	module, err := modulePath()
	if err != nil {
		return "", err
	}
	return cached("source", func(dir string) error {
		if _, err := output(checkout, "git", "clone", "--quiet", "--no-checkout", ".", dir); err != nil {
			return err
		}
		if _, err := output(dir, "git", "checkout", "--quiet", baseline); err != nil {
			return err
		}
		if strings.Contains(module, ".") { // the checkout has been published
			if _, err := output(dir, "sh", "internal/publish/publish.sh", module, "v0.0.1"); err != nil {
				return err
			}
		}
		return os.RemoveAll(filepath.Join(dir, ".git"))
	})
})

var modulePath = sync.OnceValues(func() (string, error) { return output(checkout, "go", "list", ".") })

// cached returns the path of a file or directory in the cache. If it is missing, create makes
// it at a temporary path, so that an interrupted or concurrent run leaves nothing incomplete.
func cached(name string, create func(path string) error) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	module, err := modulePath()
	if err != nil {
		return "", err
	}
	key := strings.Join([]string{baseline[:7], url.PathEscape(module), runtime.Version(), runtime.GOARCH}, "-")
	dir := filepath.Join(cache, "highlander-compat", key)
	path := filepath.Join(dir, name)
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}

	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	temporary, err := os.MkdirTemp(dir, "incomplete-*")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(temporary) }()
	if err := create(filepath.Join(temporary, name)); err != nil {
		return "", err
	}
	if err := os.Rename(filepath.Join(temporary, name), path); err != nil && !os.IsExist(err) {
		return "", err
	}
	return path, nil
}

// output runs a program in a directory and returns its standard output.
func output(dir, program string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, stderr.String())
	}
	return strings.TrimSpace(string(out)), nil
}
