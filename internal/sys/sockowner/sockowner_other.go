//go:build !linux

package sockowner

import "errors"

// Check returns why the owners of sockets cannot tell this process's user from the other users.
func Check() error { return errors.ErrUnsupported }

// IsSlow reports whether [OfClient] takes longer with each connection of the host.
func IsSlow() bool { return false }

func lookUp([]socket) (map[socket]int, error) { return nil, errors.ErrUnsupported }
