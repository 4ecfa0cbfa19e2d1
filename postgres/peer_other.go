//go:build !linux

package postgres

import "net"

// isPostmaster cannot tell the server from a proxy on this system.
func isPostmaster(*net.UnixConn, int) bool { return false }
