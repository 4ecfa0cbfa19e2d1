package smallfile

import (
	"errors"
	"io/fs"
)

// Error marks an error as caused by a file, where it does not wrap an [fs.PathError].
type Error struct{ Err error }

func (e Error) Error() string { return e.Err.Error() }
func (e Error) Unwrap() error { return e.Err }

// IsCause reports whether a file has caused err, so that another attempt may succeed.
func IsCause(err error) bool {
	return errors.As(err, new(*fs.PathError)) || errors.As(err, new(Error))
}
