// Package slow tests the embedded cluster with replicas of a program that uses the library: real
// processes that are throttled, frozen, or out of file descriptors. It has only tests, for Linux.
package slow
