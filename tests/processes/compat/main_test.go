//go:build unix

package compat

import (
	"log/slog"
	"os"
	"testing"

	"highlander/internal/connect/pagetoken"
	"highlander/internal/test/suite"
)

// scratch is a directory that is removed after the last test.
var scratch string

func TestMain(m *testing.M) {
	if dir := os.Getenv(childEnv); dir != "" {
		runChild(dir)
		return
	}
	suite.Parallel(6)
	slog.SetDefault(suite.Logger())

	_ = os.Setenv("TZ", "UTC") // or the tests' schedules would need --zone; the name is valid
	_ = os.Setenv(pagetoken.Env, pageToken)

	var err error
	if scratch, err = os.MkdirTemp("", "highlander-compat-*"); err != nil {
		panic(err)
	}
	defer func() { _ = os.RemoveAll(scratch) }()
	m.Run()
}
