// Package compat tests that the last release's Go API, examples and command line still work, that
// its nodes can share a cluster with those of this checkout, and that the stored data of every
// release still opens.
//
// What runs depends on the check:
//
//   - The quick check covers names, and opens the fixture of each release in memory.
//   - CI also compares the API with the last release, builds its examples, and runs its programs
//     beside those of this checkout.
//   - The soak check also runs those examples, and builds every release to compare the ids of
//     crontabs and to upgrade each kind of server.
//
// A release is built from the git history, and the build is kept in the user's cache directory.
package compat
