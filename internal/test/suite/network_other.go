//go:build !linux

package suite

import "testing"

// IsolateNetwork skips the test, because only Linux can give it a network of its own.
func IsolateNetwork(t testing.TB) {
	t.Helper()
	t.Skip("this test needs a network namespace")
}
