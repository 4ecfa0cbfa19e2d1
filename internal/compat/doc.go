// Package compat tests that what worked with the baseline release still works: its Go API,
// its command line, its stored records, and a cluster that has nodes of both releases.
//
// The tests that need the baseline itself build it from the git history and keep the build
// in the user's cache directory. They are long tests: run them with "make compat".
package compat
