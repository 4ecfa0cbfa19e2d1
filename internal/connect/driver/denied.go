package driver

import "io/fs"

// Denied marks an error of a server as a lack of rights: it then matches [fs.ErrPermission].
func Denied(err error) error { return deniedError{err} }

type deniedError struct{ error }

func (e deniedError) Unwrap() error        { return e.error }
func (e deniedError) Is(target error) bool { return target == fs.ErrPermission }
