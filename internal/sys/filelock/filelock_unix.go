//go:build unix

package filelock

import (
	"errors"

	"golang.org/x/sys/unix"
)

func (l *Lock) lock() error {
	err := unix.Flock(int(l.file.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return ErrLocked
	}
	return err
}

func (l *Lock) unlock() error { return unix.Flock(int(l.file.Fd()), unix.LOCK_UN) }
