package e2e

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"testing"

	"highlander/internal/test/suite"
)

// commandDir is the directory of the command's package main.
const commandDir = "../.."

// binaryDir is a temporary directory with the command. It is empty until buildOnce has run.
var binaryDir string

// binary returns the path of the command, which is built at the first call.
func binary(t *testing.T) string {
	t.Helper()
	path, err := buildOnce()
	must(t, err)
	return path
}

var buildOnce = sync.OnceValues(func() (path string, err error) {
	// Go's test cache knows only the files that the test process itself has looked at.
	if err := filepath.WalkDir(commandDir, func(_ string, _ fs.DirEntry, err error) error { return err }); err != nil {
		return "", err
	}

	if binaryDir, err = os.MkdirTemp("", "highlander-e2e-"); err != nil {
		return "", err
	}
	path = filepath.Join(binaryDir, "highlander")
	if runtime.GOOS == "windows" {
		path += ".exe"
	}

	// Without debug information the link is faster.
	build := exec.Command("go", "build", "-race="+strconv.FormatBool(suite.Race), "-buildvcs=false", "-ldflags=-s -w", "-o", path, commandDir)
	if output, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%s: %w\n%s", build, err, output)
	}
	return path, nil
})

// removeBinary is called when all tests have ended.
func removeBinary() {
	if binaryDir != "" {
		_ = os.RemoveAll(binaryDir) // it is only a temporary directory
	}
}
