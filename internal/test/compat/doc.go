// Package compat tests that what worked with a published release still works: its Go API, its
// command line, its stored data, and a cluster that has nodes of that release and of this checkout.
//
// What runs depends on the check:
//
//   - The quick check covers stored records and names, in memory.
//   - CI also compares the API with the latest release, and runs the programs of that
//     release beside those of this checkout.
//   - The soak check does both with every release, and runs the tests of the latest on this checkout.
//
// A release is built from the git history, and the build is kept in the user's cache directory.
package compat
