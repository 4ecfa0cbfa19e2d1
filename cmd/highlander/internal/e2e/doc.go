// Package e2e tests the command as its users run it: in real processes, with real servers.
//
// The tests build the command when the first of them needs it, and under "go test -race" with the
// race detector. Most of them run only with -tags ci.
package e2e
