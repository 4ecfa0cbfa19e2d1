//go:build !linux

package boottime

import "time"

var start = time.Now()

// now counts from 1970. Callers take zero for "never", and a count from start would be far below that
// in the virtual time of package synctest, which begins in 2000.
func now() time.Duration { return time.Duration(start.UnixNano()) + time.Since(start) }
