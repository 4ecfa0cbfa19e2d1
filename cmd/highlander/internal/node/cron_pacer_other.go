//go:build !linux

package node

// isComputing is not needed here: the pacer knows only the CPU limits of Linux.
func isComputing(int) bool { return false }
