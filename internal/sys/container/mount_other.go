//go:build !linux

package container

// MountsReadOnly reports false, because only Linux has such containers.
func MountsReadOnly(string) bool { return false }
