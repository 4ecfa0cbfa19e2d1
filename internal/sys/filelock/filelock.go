// Package filelock has exclusive locks on files. The end of a process releases its locks.
package filelock

import (
	"errors"
	"fmt"
	"os"
)

// ErrLocked means that another Lock has the file, in this process or in another.
var ErrLocked = errors.New("the file is locked")

// Lock is a lock that this process holds.
type Lock struct {
	file   *os.File
	offset uint32
}

// Try locks a file without waiting. It opens the file for writing, with the additional flags of
// [os.OpenFile].
//
// Windows locks only the byte at offset, and denies all other access to that byte. So the offset
// must be beyond the content, and the same in all processes.
func Try(path string, flags int, offset uint32) (*Lock, error) {
	file, err := os.OpenFile(path, os.O_RDWR|flags, 0o600)
	if err != nil {
		return nil, err
	}
	l := &Lock{file: file, offset: offset}
	if err := l.lock(); err != nil {
		_ = file.Close() // nothing was written
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return l, nil
}

// Release unlocks the file.
func (l *Lock) Release() {
	// Closing is not enough while a forked process has not called exec yet, and Windows may delay it.
	_ = l.unlock()
	_ = l.file.Close() // nothing was written
}
