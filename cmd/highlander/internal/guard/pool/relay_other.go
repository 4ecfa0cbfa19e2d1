//go:build unix && !linux

package pool

import (
	"errors"
	"os"
)

func openTerminalLike(*os.File) (read, write *os.File, err error) {
	return nil, nil, errors.ErrUnsupported
}

func copyTerminalSize(_, _ *os.File) {}

func journalEnviron(_, _ *os.File) []string { return nil }
