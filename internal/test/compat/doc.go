// Package compat tests that what worked with a published release still works: its Go API, its
// command line, its stored data, and a cluster that has nodes of that release and of this checkout.
//
// The tests that need a release itself build it from the git history and keep the build in the
// user's cache directory. They are long tests: run them with "make compat".
package compat
