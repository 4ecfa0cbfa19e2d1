// Package burst tests the command under a CPU limit: with many lines of a crontab that are due at once,
// and with commands that leave it no CPU time. It has only tests, for Linux.
package burst
