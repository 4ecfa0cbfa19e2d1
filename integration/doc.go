// Package integration contains no code. Its subdirectories test Highlander together with modules
// that programs import too, but that Highlander itself does not need: lib/pq, the NATS server and
// suture.
//
// These tests have a module of their own, because a requirement of a library module would raise
// the version in its users' programs, even if only tests needed it.
package integration
