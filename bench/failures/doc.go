// Package failures tests what docs/failures.md says, with replicas that are real processes in a
// real cluster. It is in this module because the root module cannot import a server's package.
package failures
