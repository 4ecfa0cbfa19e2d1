package cronline

import "errors"

// ErrStopped is the cause with which a run is told to stop at an operator's request. Its text is
// part of the stored format: see [MeansStopped].
var ErrStopped = errors.New("stopped by an operator")

// MeansStopped decodes the error of a stored or reported run, and reports whether an operator has
// stopped that run. Neither format has another field that says so.
func MeansStopped(storedError string) bool { return storedError == ErrStopped.Error() }
